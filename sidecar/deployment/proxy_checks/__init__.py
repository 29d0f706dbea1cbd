"""Find settings of other proxies that let requests pass without a permit of the gate."""
