"""An index that the test updates itself, without a child process."""

from contextlib import ExitStack, closing

import pytest

from sidecar.console.lineage import conditions, database, family, log_folders, search
from sidecar.console.lineage.updater import Updater
from tests.console.records import LogWriter

NOW_MS = 1_800_000_000_000


class Logs:
    """A folder with logs, and its index."""

    def __init__(self, folder, stack):
        self.folder, self.file, self._stack = folder / "logs", folder / database.FILE, stack
        self.folder.mkdir()
        self.folders, self._writers = [self.folder], []
        self.connection = stack.enter_context(closing(database.open_for_writing(self.file)))
        self.updater = Updater(self.connection)

    def writer(self, service="chat"):
        writer = LogWriter(self.folder, "prod", service, len(self._writers))
        self._writers.append(writer)
        self._stack.callback(writer._file.close)
        return writer

    def update(self):
        for writer in self._writers:
            writer._file.flush()
        for _ in self.updater.update(list(log_folders.find(self.folders))):
            pass
        self.connection.commit()
        return self.updater.status(is_ready=True)

    def read(self, function, *arguments):
        with closing(database.open_for_reading(self.file)) as connection:
            return function(connection, *arguments)

    def search(self, text="", before=None):
        return self.read(search.search, conditions.parse(text, NOW_MS), before)

    def ids(self, text=""):
        return [row["id"] for row in self.search(text).rows]

    def family(self, decision_id):
        return self.read(family.find, decision_id)


@pytest.fixture
def logs(tmp_path):
    with ExitStack() as stack:
        yield Logs(tmp_path, stack)
