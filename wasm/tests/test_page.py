"""The example page in Chromium."""

import os

from browser import start_chromium
from selenium.webdriver.support.ui import Select, WebDriverWait


def test_the_page_answers_from_a_url_and_from_a_file():
    with start_chromium() as driver:

        def enter(field, text, status):
            driver.find_element("id", field).clear()
            driver.find_element("id", field).send_keys(text)
            WebDriverWait(driver, 60).until(
                lambda _: driver.find_element("id", "status").text.startswith(status)
            )
            return driver.find_element("id", "results").text

        driver.get(os.environ["ENGRAM_FILES_URL"] + "/index.html")
        enter("url", "page.js\n", "Error: this is not an Engram pack")
        enter("url", "words.pack\n", "words: 4001 memories")
        assert "breathe.v.00001740" in enter("text", "draw air lungs\n", "Results: 10.")
        assert enter("text", "zzmarkup\n", "Results: 1.") == "<b>markup</b>\n<img src=x> zzmarkup"

        enter("file", os.environ["ENGRAM_FILES"] + "/code.pack", "code: ")
        Select(driver.find_element("id", "kind")).select_by_value("callers")
        assert "src/read/mod.rs:Pack.open" in enter("text", "read_directory\n", "Results: 1.")
        assert driver.get_log("browser") == []
