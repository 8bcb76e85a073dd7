import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[3]


def test_the_licences_of_what_is_compiled_in_ship_as_texts(tmp_path):
    subprocess.run([ROOT / "scripts" / "copy-licences.sh", tmp_path], check=True)
    shipped = {it.read_text() for it in tmp_path.iterdir()}
    assert {it.read_text() for it in (ROOT / "tools").glob("console/vendor/LICENSE*")} < shipped
    assert all("copyright" in it.lower() for it in shipped)
