"""The signed list of instances that an authority keeps: which sidecars ran, with which logs."""
