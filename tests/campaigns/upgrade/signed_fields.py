"""Print the fields of each object with a `_type`, in whichever release is on the module path."""

import importlib
import json
import pkgutil
import sys

import msgspec
from msgspec import inspect

import sidecar.core


def field_paths(kind, path=(), inside=()):
    """Yield the path of each field below a type, as in `Feature.path`."""
    match kind:
        case inspect.StructType() if kind.cls not in inside:
            for field in kind.fields:
                yield (*path, field.encode_name)
                yield from field_paths(field.type, (*path, field.encode_name), (*inside, kind.cls))
        case inspect.UnionType():
            for member in kind.types:
                yield from field_paths(member, path, inside)
        case inspect.CollectionType():
            yield from field_paths(kind.item_type, (*path, "*"), inside)
        case inspect.DictType():
            yield from field_paths(kind.value_type, (*path, "*"), inside)
        case inspect.Metadata():
            yield from field_paths(kind.type, path, inside)


def main():
    classes = {
        value
        for module in pkgutil.walk_packages(sidecar.core.__path__, "sidecar.core.")
        for value in vars(importlib.import_module(module.name)).values()
        if isinstance(value, type) and issubclass(value, msgspec.Struct)
        if "_type" in value.__struct_encode_fields__
    }
    json.dump([sorted(set(field_paths(inspect.type_info(one)))) for one in classes], sys.stdout)


if __name__ == "__main__":
    main()
