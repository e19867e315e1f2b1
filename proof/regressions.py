"""``python -m proof.regressions``: the test of each reported defect fails on the code that had it.

That they pass on this code is checked by ``make test-system``.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
import xml.etree.ElementTree as ET
from typing import NamedTuple

from lab.results import ROOT

REVIEWED = "451b6f1"
SEEN_CHARACTERS = 110


class Defect(NamedTuple):
    """``number`` is S… for the security review, and G… for the trial of the HA guide."""

    number: str
    what: str
    file: str
    test: str


_ACCESS = "tests/oned/processes/test_nobody_gains_access.py"
_REQUESTS = "tests/oned/processes/test_hostile_requests.py"
_PEERS = "tests/oned/processes/test_strangers_at_the_peers_port.py"
_MISTAKES = "tests/oned/processes/test_setup_mistakes.py"
_OPERATOR = "tests/apiserver/test_default_rights.py"
_FLOATING = "tests/hosts/test_floating_address.py"

# fmt: off
DEFECTS = (
    Defect("S1", "a group's administrator becomes oneadmin",
           _ACCESS, "test_a_group_administrator_makes_no_service"),
    Defect("S1", "the same with `passwd`",
           _ACCESS, "test_a_group_administrator_changes_no_member_of_group_oneadmin"),
    Defect("S2", "one template stops all servers",
           _REQUESTS, "test_a_template_of_many_vectors_is_refused"),
    Defect("S3", "millions of XML elements without a login",
           _REQUESTS, "test_a_million_elements_without_a_login_are_refused"),
    Defect("S3", "unfinished requests fill memory",
           _REQUESTS, "test_requests_that_never_end_fill_no_memory"),
    Defect("S4", "a certificate of no member writes to the zone",
           _PEERS, "test_certificate_of_no_member_writes_nothing"),
    Defect("S5", "the right to read users reveals their secrets",
           _ACCESS, "test_whoever_may_read_users_reads_no_secret"),
    Defect("S6", "a token for one group opens all groups",
           _ACCESS, "test_a_token_for_one_group_opens_no_other"),
    Defect("S7, G4", "encrypted attributes are plain text",
           _ACCESS, "test_what_the_settings_call_encrypted_is_encrypted"),
    Defect("S8", "a OneZone gets any Secret or image",
           _OPERATOR, "test_a_onezone_gets_no_secret_image_or_node_that_is_not_allowed"),
    Defect("S9", "the operator has rights in all namespaces",
           _OPERATOR, "test_the_operator_has_rights_in_its_own_namespace_only"),
    Defect("S10", "idle connections keep clients out",
           _REQUESTS, "test_idle_connections_keep_nobody_out"),
    Defect("S11", "documents have no quota",
           _ACCESS, "test_a_users_documents_are_limited"),
    Defect("S11", "a long list fills memory",
           _REQUESTS, "test_a_long_list_fills_no_memory"),
    Defect("S12", "the API's certificate is sent a snapshot",
           _PEERS, "test_no_snapshot_goes_to_the_certificate_of_the_api"),
    Defect("S13", "a password in the log",
           _ACCESS, "test_a_malformed_request_leaves_no_password_in_the_log"),
    Defect("S14, G6", "everybody can read the database",
           _PEERS, "test_only_its_own_user_reads_the_database"),
    Defect("S15", "passwords can be guessed at full speed",
           _ACCESS, "test_guesses_are_slow_and_lock_nobody_out"),
    Defect("S16", "an append removes a restricted attribute",
           _ACCESS, "test_a_restricted_item_survives_an_append"),
    Defect("S17", "a frame with bad UTF-8 is an unhandled error",
           _PEERS, "test_a_members_malformed_frame_ends_its_connection_alone"),
    Defect("S18", "`onedb restore` ends in a traceback",
           "tests/oned/processes/test_backup_and_restore.py",
           "test_a_hostile_file_is_refused_in_a_sentence"),
    Defect("G1", "`SERVER_ID = -1` on a member forks the data",
           "tests/oned/processes/test_one_history.py",
           "test_a_member_neither_starts_alone_nor_comes_back_with_other_data"),
    Defect("G2", "a killed server keeps the floating IP",
           _FLOATING, "test_address_expires_when_the_server_is_killed"),
    Defect("G3", "the certificate that is asked for is of no use",
           _MISTAKES, "test_a_missing_certificate_is_asked_for_under_the_name_in_the_zone"),
    Defect("G5", "a wrong `SERVER_ID` cannot be corrected",
           _MISTAKES, "test_a_wrong_server_id_can_be_corrected"),
    Defect("G6", "`oned check` accepts what `oned serve` refuses",
           "tests/oned/processes/test_check_before_start.py",
           "test_check_says_what_serve_says[without_certificate]"),
    Defect("G6", "a solo server takes a zone's floating IP",
           _FLOATING, "test_solo_server_takes_no_address_that_a_zone_uses"),
    Defect("G6", "`onedb restore` advises adding a member again",
           _MISTAKES, "test_a_restore_on_a_member_does_not_advise_adding_it"),
)
# fmt: on


def failure(defect: Defect) -> str:
    """How the test fails on the reviewed code; empty if it passes, or only a fixture fails.

    Each test has a run of its own: an attack that succeeds breaks the zone that its file shares.
    """
    with tempfile.NamedTemporaryFile() as report:
        test = f"{defect.file}::{defect.test}"
        command = [sys.executable, "-m", "pytest", test, "-x", f"--against={REVIEWED}"]
        command += ["-p", "no:cacheprovider", f"--junitxml={report.name}"]
        subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
        found = ET.parse(report).find(".//failure")
    return "" if found is None else found.attrib["message"].partition("\n")[0][:SEEN_CHARACTERS]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m proof.regressions", description=__doc__)
    parser.parse_args()
    results = {}
    for defect in DEFECTS:
        results[defect] = seen = failure(defect)
        print(f"{defect.number} {defect.test}: {seen or 'DOES NOT FAIL'}", flush=True)
    failed = sum(map(bool, results.values()))
    verdict = "pass" if failed == len(DEFECTS) else "FAIL"
    line = f"regressions: {failed} of {len(DEFECTS)} tests fail at {REVIEWED}: {verdict}"
    print(line)
    return 0 if failed == len(DEFECTS) else 1


if __name__ == "__main__":
    sys.exit(main())
