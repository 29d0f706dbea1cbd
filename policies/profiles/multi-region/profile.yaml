# yaml-language-server: $schema=../../schemas/profile.v1alpha1.json
# Each region has its own quorum of peers. Halts are published to the peers of all regions.
apiVersion: epochgate.io/v1alpha1
kind: Profile
metadata: {name: multi-region}
spec:
  lease: {ttl: 6s, freshness: both, skew: 250ms}
  timing: {interval: 800ms, poll: 400ms, publish: 300ms, timeout: 450ms}
  quorum: {peers: 3, read: 2, write: 2}
  inFlight: cut
  audit: {maxCheckpointAge: 5s}
