"""The error for an expression that cannot be compiled."""


class CelError(Exception):
    """An expression is not valid, or outside the supported subset of CEL.

    Its text is the problem and the hint, without the place.

    Attributes:
        line: The line in the expression, counted from 1.
        column: The column in characters, counted from 1.
        text: The problem.
        hint: What to write instead; may be empty.
    """

    def __init__(self, line: int, column: int, text: str, hint: str = "") -> None:
        super().__init__(f"{text}; {hint}" if hint else text)
        self.line = line
        self.column = column
        self.text = text
        self.hint = hint
