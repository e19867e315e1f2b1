"""Runs Ansible's programs against a zone."""

import json
import os
import subprocess

from lab.ansible import program


class Ansible:
    def __init__(self, home, endpoint, session):
        user, password = session.split(":")
        self.home = home
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(home),
            "LC_ALL": "C.UTF-8",
            "ONE_URL": endpoint,
            "ONE_USERNAME": user,
            "ONE_PASSWORD": password,
            "ANSIBLE_PIPELINING": "true",
            "ANSIBLE_STDOUT_CALLBACK": "ansible.posix.json",
        }

    def run(self, name, *arguments):
        done = subprocess.run(
            [program(name), *arguments], env=self.environment, cwd=self.home,
            stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
        )  # fmt: skip
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    def play(self, playbook):
        """Return the result of each task."""
        (play,) = self.run("ansible-playbook", playbook)["plays"]
        return [task["hosts"]["localhost"] for task in play["tasks"]]

    def task(self, module, changes=(True, False), **arguments):
        """Run a task once for each of the expected ``changes``; return its first result."""
        tasks = [{f"community.general.{module}": arguments}] * len(changes)
        path = self.home / "play.json"
        path.write_text(json.dumps([{"hosts": "localhost", "gather_facts": False, "tasks": tasks}]))
        results = self.play(path)
        assert tuple(result["changed"] for result in results) == changes, results
        return results[0]
