"""Find the few rules that can decide a request, among many rules for the same path."""
