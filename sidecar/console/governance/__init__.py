"""The routes of the Governance Console: what governs now, its history, and differences."""
