"""The instances that an authority knows: who gets a place, and the tree over them."""
