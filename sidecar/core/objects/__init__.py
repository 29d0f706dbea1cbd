"""The signed objects of the protocol: parsers that turn verified bytes into typed values.

`trust` says which keys may sign what. The other modules use `trust` but not each other. Rules
between different objects are in `core/lease`, `core/follower` and `core/issuer`.
"""
