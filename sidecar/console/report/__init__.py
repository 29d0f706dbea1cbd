"""Makes the report for auditors from the console's logs, and sends its folder as a zip file."""
