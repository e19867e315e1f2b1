"""`onezone manual` and the console find the guide first. `test_search` asks the site the same."""

from itertools import groupby

import pytest

from oned.manual import pages
from tests.docs.common_words import GUIDES


@pytest.mark.parametrize("words", GUIDES)
def test_a_common_word_finds_the_guide_first(words: str):
    assert pages.search(words.split())[0][0] == f"how-to/{GUIDES[words]}"


def test_the_hits_of_a_folder_stay_together():
    hits = pages.search(["network"])
    folders = [folder for folder, _ in groupby(pages.folder_of(path) for path, _, _ in hits)]
    assert len(folders) == len(set(folders)) > 1
