"""Runs every program of the Python guide and of the README as it is printed."""

import re
import shutil
import signal
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from support import ADMIN_FILE, WAIT_SECONDS, admin, lag, stored, until

PACKAGE = Path(__file__).parents[1]
PAGES = (PACKAGE / "../../docs/guides/python.md").read_text() + (PACKAGE / "README.md").read_text()
PROGRAMS = {code.split()[1]: code for code in re.findall(r"```python\n(.*?)```", PAGES, re.DOTALL)}


def test_programs_of_the_manual(tmp_path, monkeypatch):
    monkeypatch.setenv("QUORATE_CREDENTIALS", str(ADMIN_FILE))
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    shutil.copy("ca.pem", tmp_path)
    monkeypatch.chdir(tmp_path)

    def run(name, texts=(), stop=None):
        output = Path(f"{name}.out")
        with output.open("w") as file:
            process = subprocess.Popen([sys.executable, "-c", PROGRAMS[name]], stdout=file, stderr=file)
        try:
            until(lambda: process.poll() or all(text in output.read_text() for text in texts))
            if stop:
                process.send_signal(stop)
            assert process.wait(WAIT_SECONDS) == 0, output.read_text()
        finally:
            process.kill()

    def credit_twice():
        run("credits.py", ["credited nobody", "credited ada"], signal.SIGTERM)
        admin("POST", "/groups/credits/topics/signups/reset", {"to": "earliest"})
        run("credits.py", ["credited nobody", "credited ada"], signal.SIGTERM)

    admin("PUT", "/topics/app-orders", {"partitions": 1})
    run("send.py")
    with ThreadPoolExecutor(6) as threads:
        for program in [
            threads.submit(credit_twice),
            threads.submit(run, "worker.py", ["welcome, ada", "not an address: nobody"], signal.SIGINT),
            threads.submit(run, "async_worker.py", ["hello, ada", "hello, nobody"], signal.SIGTERM),
            threads.submit(run, "token_login.py"),
            threads.submit(run, "batches.py", ["stored 1000 records\nstored 1000 records\nstored 500 records\n"]),
            threads.submit(run, "later.py", ["True\nTrue\nTrue\n"]),
            threads.submit(run, "hello.py", ["Ada"], signal.SIGINT),
        ]:
            program.result()
    assert {path.stem for path in tmp_path.glob("*.out")} == PROGRAMS.keys()
    assert lag("credits") == lag("greeters") == 0
    assert len(stored("credited")) == 2
    with closing(sqlite3.connect("credits.db")) as db:
        assert db.execute("select sum(amount) from credits").fetchone() == (20,)
