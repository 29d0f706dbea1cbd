"""The sinks that send OpenTelemetry logs and spans. They need the extra `otlp`."""
