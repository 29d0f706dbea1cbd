"""Large policies, and test cases and access logs for them."""

HEAD = "apiVersion: epochgate.io/v1alpha1\nkind: {}\nmetadata: {{name: large}}\nspec:\n"


def policy(rules: int, changed: int = 0, note: str = "") -> str:
    """Return a policy in which the first `changed` rules have another method."""
    lines = (
        f"    - name: rule-{number}{note}\n"
        f"      action: {'deny' if number % 3 == 1 else 'permit'}\n"
        f"      methods: [{'PUT' if number < changed else 'POST'}]\n"
        f"      paths: [/v1/team-{number}/**]\n"
        for number in range(rules)
    )
    return HEAD.format("GatePolicy") + "  rules:\n" + "".join(lines)


def cases(rules: int) -> str:
    """Return a test case for each permit rule of `policy.yaml`."""
    lines = (
        f"    - {{name: case-{number}, expect: {{decision: permit}},\n"
        f"       given: {{request: {{method: POST, path: /v1/team-{number}/chat}}}}}}\n"
        for number in range(0, rules, 3)
    )
    files = "  policies: [policy.yaml]\n  routes: routes.yaml\n  cases:\n"
    return HEAD.format("GatePolicyTest") + files + "".join(lines)


def access_log(requests: int, rules: int) -> str:
    """Return a log in the common format, in which each path occurs once."""
    return "".join(
        f'10.0.0.1 - - [10/Oct/2026:13:55:36 +0000] "POST /v1/team-{number % rules}/{number} '
        'HTTP/1.1" 200 2326\n'
        for number in range(requests)
    )
