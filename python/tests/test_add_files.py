"""Files and directories, which the binary reads."""

import pytest

import engram_graph as eg


async def test_a_directory_is_added_and_kept_current(database, empty_space, tmp_path):
    space = await database.space(empty_space(keywords=True))
    (tmp_path / "dues.csv").write_text("Ship,Debit,Credit\nTug,,7\n")
    (tmp_path / "lock.html").write_text("<h1>Lock 3</h1>")
    (tmp_path / "cut.xlsx").write_bytes(b"PK\x03\x04")
    options = {"labels": ["works"], "properties": {"-a=b": "-1", "year": 1932}}
    first = await space.add_files(tmp_path, **options)
    assert first.added == 2
    assert [(it.path.endswith("cut.xlsx"), "damaged" in it.reason) for it in first.skipped] == [
        (True, True)
    ]
    memory = (await space.search("tug"))[0].memory
    assert memory.content.endswith("Ship: Tug | Credit: 7")
    assert "works" in memory.labels
    assert options["properties"].items() <= memory.properties.items()

    (tmp_path / "lock.html").unlink()
    again = await space.add_files([tmp_path], **options)
    assert (again.added, again.unchanged, again.removed) == (0, 1, 1)
    with pytest.raises(eg.InvalidError, match="damaged"):
        await space.add_files(tmp_path / "cut.xlsx")

    for file in tmp_path.iterdir():
        file.unlink()
    with pytest.raises(eg.EngramError, match="has become empty"):
        await space.add_files(tmp_path)
    assert (await space.add_files(tmp_path, confirm=True)).removed == 1


async def test_a_file_is_read_in_the_named_encoding(database, empty_space, tmp_path):
    space = await database.space(empty_space(keywords=True))
    file = tmp_path / "city.txt"
    file.write_bytes("ferry to Łódź".encode("cp1250"))
    with pytest.raises(eg.InvalidError, match="line 1 is not valid UTF-8"):
        await space.add_files(file)
    await space.add_files(file, encoding="windows-1250")
    assert (await space.search("ferry"))[0].memory.content == "ferry to Łódź"


def test_a_file_goes_to_a_scope_of_an_open_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "-").write_text("The ferry leaves at seven.")
    with eg.connect(tmp_path / "data") as db:
        space = db.space("notes", create=True, keywords=True)
        assert space.scope("ann").add_files("-", id="ferry").id == "ferry"
        assert [hit.id for hit in space.scope("ann").search("ferry")] == ["ferry"]
        assert not space.scope("bob").search("ferry")
        with pytest.raises(eg.InvalidError):
            space.add_files([])
