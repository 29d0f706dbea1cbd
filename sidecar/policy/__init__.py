"""Tools for the authors of policies. `core/rules/` evaluates signed policies in the gate."""
