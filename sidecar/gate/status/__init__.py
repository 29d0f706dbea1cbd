"""What a sidecar says about itself, on its status port, in its reports and in its log."""
