"""The process behind the buttons of the demo page. Only `epochgate demo` starts it."""
