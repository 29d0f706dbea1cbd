"""The nftables rules that send the traffic of a pod through its gate."""
