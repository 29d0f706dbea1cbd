"""The sidecar's connections to its peers and witnesses, and the loop around the follower.

`sidecar/gate/lease/follower_driver.py` runs the follower, `redis_client.py` talks to one Redis
peer, `witness_client.py` to one witness, and `sidecar/gate/lease/marks_file.py` stores what has to
survive a restart.
"""
