import functools

import pytest

from sidecar.kubernetes.injector import names, template
from tests.campaigns.kubernetes.release import NAMESPACE

WITHOUT_INJECTOR = {"injection": {"mode": "none"}}


@pytest.fixture
def pod_template(api, release):
    """The template of a release without an injector, so that pods reach the policy unchanged."""
    release.install(WITHOUT_INJECTOR)
    config_map = api.get("ConfigMap", names.TEMPLATE_CONFIG_MAP, NAMESPACE)
    return _loaded(config_map["data"][names.TEMPLATE_KEY])


_loaded = functools.cache(template.load)
