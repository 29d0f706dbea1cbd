"""What the readers of bodies return, and their error."""

Fields = tuple[tuple[str, bytes], ...]  # the wanted names that are present, with their values


class UnreadableError(Exception):
    """A server might read the request differently, or it is past a limit.

    The text is a clause for the client, which follows "the model can't be determined: ".
    """
