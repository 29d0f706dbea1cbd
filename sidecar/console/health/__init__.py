"""The Infrastructure Health Dashboard: what each instance, peer and authority does now."""
