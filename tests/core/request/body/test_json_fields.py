"""Fields of a JSON body: they are returned only if every parser would find them."""

import json
import random
import tracemalloc

import pytest

from sidecar.core.request.body.json_fields import BATCH_MAX, ITEMS_MAX, VALUE_MAX_BYTES, JsonFields
from sidecar.core.request.body.problem import UnreadableError
from tests.system.fuzz import json_bodies

MODEL = JsonFields(["model"])
CALLS = JsonFields(["method", "params.name"], has_batches=True)
IN_LIST = JsonFields(["tools.*.model"])
LONG = b"[" + b"[1]," * 50_000 + b"1]"  # several parts


def problem_of(fields, body):
    with pytest.raises(UnreadableError) as caught:
        fields.read(body)
    return str(caught.value)


def short(value):
    return str(value)[:40]


@pytest.mark.parametrize(
    "body",
    [
        b'{"model": "m", "messages": [{"role": "user", "content": "hi"}], "n": 1.5e3}',
        b' \r\n\t{ "a" : [ ] , "model"\t:\n"m" }\n', b'{"mod\\u0065l":"m"}',
        b'{"\\u006d\\u006F\\u0064el":"m"}', b'{"a":1,"a":2,"A":3,"model":"m"}',
        b'{"tools":[{"model":"x"}],"model":"m","more":{"model":"y","Model":1,"model\\u0000":2}}',
        b'{"a":"\\"model\\": \\"x\\"","model":"m"}', b'{"say \\"model":"x","model":"m"}',
        b'{"a":"model","model":"m"}', b'{"models":"x","mode":"y","model":"m"}',
        b'{"a":"\\\\u0000","model":"m"}', b'{"a":"\\u0000","model":"m"}',
        '{"a":"ä😀","model":"m"}'.encode(), b'{"model":"m","a":%b}' % LONG,
    ],
    ids=short,
)  # fmt: skip
def test_an_unambiguous_field_is_returned(body):
    assert MODEL.read(body) == ((("model", b'"m"'),),)


@pytest.mark.parametrize("value", [b"null", b"-1.0e3", b'"\\u006d\\/"', b'[ "a", {"b": 1} ]'])
def test_a_value_is_returned_as_it_was_written(value):
    assert MODEL.read(b'{"model": %b }' % value) == ((("model", value),),)


@pytest.mark.parametrize(
    "body",
    [b"{}", b'{"models":"m"}', b'{"a":{"model":"m"}}', b'{"a":"\\"model\\":\\"m\\""}'],
)
def test_a_missing_key_is_absent(body):
    assert MODEL.read(body) == ((),)


def test_fields_have_the_order_of_the_names():
    fields = JsonFields(["b", "a.x", "a", "c"]).read(b'{"c":1,"a":{"x":2},"b":3}')
    assert fields == ((("b", b"3"), ("a.x", b"2"), ("a", b'{"x":2}'), ("c", b"1")),)


@pytest.mark.parametrize(
    "body",
    [
        b'{"model":"a","model":"b"}', b'{"model":"a","model":"a"}', b'{"model":null,"model":1}',
        b'{"model":"a","mod\\u0065l":"b"}', b'{"mod\\u0065l":"a","model":"b"}',
        b'{"model":"a","Model":"b"}', b'{"MODEL":"a","model":"b"}',
        b'{"model":"a","MODE\\u004c":1}', b'{"model":"a","b":{"c":[{}]},"model":"b"}',
        b'{"model":"a","model\\u0000":"b"}', b'{"model\\u0000x":"b"}',
        b'{"model":"m","a":%b,"MODEL":"m"}' % LONG, b'{"model":"m","a":%b,"model":"m"}' % LONG,
        b'{"model":"m","model\\u0000%b":"n"}' % (b"x" * 200_000),
    ],
    ids=short,
)  # fmt: skip
def test_a_key_that_occurs_twice_for_some_parser_is_unreadable(body):
    assert problem_of(MODEL, body) == (
        'the body has more than one key "model", or one that some readers take for it'
    )


@pytest.mark.parametrize(
    "key", ["Kinds", "\u212ainds", "kind\u017f", "kind\\u017f", "k\u0131nds", "k\u0130nds"]
)
def test_a_key_in_another_letter_case_is_unreadable(key):
    fields = JsonFields(["kinds"])
    for _ in range(2):  # the cache of other keys must not learn it
        problem = problem_of(fields, f'{{"{key}":1}}'.encode())
        assert problem == 'the key "kinds" of the body is not in lower case'


def test_a_name_with_capital_letters_needs_them():
    fields = JsonFields(["modelId"])
    assert fields.read(b'{"modelId":1}') == ((("modelId", b"1"),),)
    assert "expected letter case" in problem_of(fields, b'{"modelid":1}')


@pytest.mark.parametrize("body", [b'{"a":{"x":1}}', b'{"A":{"y":1}}'])
def test_a_key_that_the_names_spell_in_two_ways_is_unreadable(body):
    assert problem_of(JsonFields(["a.x", "A.y"]), body)


@pytest.mark.parametrize(
    "body",
    [
        b"", b'{"model":"m"', b'{"model":"m"}}', b'{"model":"m"}x', b'{"model":"m"}\x00',
        b'{"model":"m"} {"model":"b"}', b'{"model":"m",}', b'{"model":"m","a":01}',
        b'{"model":"m","a":NaN}', b'{"model":"m","a":Infinity}', b'{"model":"m","a":0x1}',
        b"{'model':'m'}", b'{model:"m"}', b'{"model":"m"/*x*/}', b'{"model":"m"//x\n}',
        b'{"a":"\x01","model":"m"}', b'{"model":"m","a":"\n"}', b'{"model":"m","a":"\\x41"}',
        b'\xef\xbb\xbf{"model":"m"}', b'{"model":"m","a":"\xff"}', b'{"a":"\xc0\xa2","model":"m"}',
        b'{"\xed\xa0\x80":1,"model":"m"}', '{"model":"m"}'.encode("utf-16"),
        '{"model":"m"}'.encode("utf-16-le"), '{"model":"m"}'.encode("utf-32"),
        b'{"a":1 "model":"m"}', b'{"a" "model":"m"}', b'{"model":"m"\x0b}', b'{"model"\xa0:"m"}',
        b'{"model":"\\ud800"}', b'{"a":"\xff","b":%b}' % LONG, b'{"a":%b' % LONG,
        b'{"a":"%b\xff%b"}' % (b"x" * 100_000, b"x" * 100_000),
        b'{"a":"%b\\x%b"}' % (b"x" * 100_000, b"x" * 100_000),
    ],
    ids=short,
)  # fmt: skip
def test_invalid_json_is_unreadable(body):
    assert problem_of(MODEL, body) == "the body is not valid JSON in UTF-8"


@pytest.mark.parametrize(
    ("fields", "body", "problem"),
    [
        (MODEL, b'[{"model":"m"}]', "the body is no JSON object"),
        (MODEL, b'"model"', "the body is no JSON object"),
        (MODEL, b'{"a":' + b"[" * 10**6, "nested too deeply"),
        (MODEL, b'{"a":' + b"[1," * 10**6, "nested too deeply"),
        (MODEL, b'{"model":"%b"}' % (b"m" * (VALUE_MAX_BYTES - 1)), "longer than 4 KiB"),
        (MODEL, b'{"model":"%b"}' % (b"m" * 10**6), "longer than 4 KiB"),
        (MODEL, b'{"model":%b}' % (b"1" * 2**17), "longer than 4 KiB"),
        (MODEL, b'{"model":%b}' % LONG, "longer than 4 KiB"),
        (CALLS, b" [ ]", "the body is an empty list"),
        (CALLS, b"[{},1]", "the body is no JSON object"),
        (CALLS, b"[[{}]]", "the body is no JSON object"),
        (CALLS, b"[%b{}]" % (b"{}," * BATCH_MAX), "more than 128 items"),
        (CALLS, b"[%b{}]" % (b'{"a":"%b"},' % (b"x" * 999) * BATCH_MAX), "more than 128 items"),
        (CALLS, b'{"params":"{\\"name\\":\\"a\\"}"}', '"params" of the body is a string'),
        (CALLS, b'{"params":{},"params":{"name":"a"}}', 'more than one key "params"'),
        (CALLS, b'{"params":{"name":1,"a":%b,"name":2}}' % LONG, 'one key "params.name"'),
        (CALLS, b'[{},{"params":{"Name":"a"}}]', '"params.name" of the body is not in lower case'),
    ],
    ids=lambda value: "" if isinstance(value, JsonFields) else short(value),
)
def test_the_problem_is_named(fields, body, problem):
    assert problem in problem_of(fields, body)


def test_a_name_of_4_kib_is_returned():
    value = b'"%b"' % (b"m" * 4096)
    assert MODEL.read(b'{"model":%b,"a":%b}' % (value, LONG)) == ((("model", value),),)


@pytest.mark.parametrize(
    "params", [b"null", b"1", b'["name","a"]', b'[{"name":"a"}]', LONG], ids=short
)
def test_a_field_is_absent_if_its_parent_is_no_object(params):
    assert CALLS.read(b'{"params":%b,"params.name":1}' % params) == ((),)


@pytest.mark.parametrize("arguments", [b'{"name":"x"}', LONG], ids=short)
def test_a_batch_has_one_item_for_each_object(arguments):
    call = b'{"params":{"arguments":%b,"name":"b"},"method":"a"}' % arguments
    fields = (("method", b'"a"'), ("params.name", b'"b"'))
    assert CALLS.read(call) == (fields,)
    assert CALLS.read(b"[%b,{},%b]" % (call, call)) == (fields, (), fields)


def test_a_problem_is_raised_before_the_body_ends_and_at_each_later_call():
    scanner = MODEL.scanner()
    with pytest.raises(UnreadableError, match="more than one"):
        scanner.feed(b'{"model":"m","model":"n",' + b'"a":1,' * 20_000)
    with pytest.raises(UnreadableError, match="more than one"):
        scanner.feed(b"")
    with pytest.raises(UnreadableError, match="more than one"):
        scanner.end()


@pytest.mark.parametrize(
    ("fields", "around", "limit"), [(MODEL, b"%b", 512), (IN_LIST, b'{"tools":[%b]}', 64)]
)
def test_the_keys_of_an_object_that_is_searched_are_limited(fields, around, limit):
    def with_keys(count):
        return b"{%b}" % b",".join([b'"a":1'] * count)

    assert fields.read(around % with_keys(limit)) == ((),)
    assert fields.read(around % (b'{"a":%b}' % with_keys(50_000))) == ((),)
    for count in (limit + 1, 50_000):
        assert f"more than {limit} keys" in problem_of(fields, around % with_keys(count))


def test_other_keys_are_remembered_only_up_to_a_limit():
    fields = JsonFields(["model"])
    tracemalloc.start()
    try:
        for number in range(3000):
            fields.read(b'{"%060d":1,"%02000d":2}' % (number, number))
        kept, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert kept < 100_000


def test_drawn_bodies_give_the_fields_that_python_finds_however_they_are_cut():
    rng = random.Random(1)
    results = [json_bodies.check_body(json_bodies.drawn_body(rng)) for _ in range(600)]
    found = {name for items in results if items for fields in items for name, _ in fields}
    assert found == set(json_bodies.NAMES)
    assert None in results


def test_a_star_finds_the_key_in_each_item_wherever_a_large_body_is_cut():
    rng = random.Random(1)
    for _ in range(60):
        filler = {"model": "no", "a": [{"model": "x" * 300}] * rng.choice((0, 1, 100))}
        kinds = (
            {"model": "m"},
            {"a": filler, "model": [1], "b": filler},
            {"*": filler},
            [filler],
            1,
        )
        tools = rng.choices(kinds, k=rng.randrange(20))
        wanted = [one["model"] for one in tools if isinstance(one, dict) and "model" in one]
        [found] = IN_LIST.read(json.dumps({"a": filler, "tools": tools, "b": filler}).encode())
        assert [json.loads(value) for _, value in found] == ([wanted] if wanted else [])


@pytest.mark.parametrize(
    ("tools", "problem"),
    [
        (b'[{"model":"a","b":%b,"model":"b"}]' % LONG, "more than one"),
        (b'[{},{"Model":"a"}]', "lower case"),
        (b'"[]"', "is a string"),
        (b"[%b0]" % (b'{"a":"%0200d"},' % 0 * ITEMS_MAX), "items"),
        (b"[%b0]" % (b'{"model":"%04000d"},' % 0 * 2), "longer than"),
    ],
    ids=short,
)
def test_a_list_is_unreadable_if_an_item_is_ambiguous_or_it_is_past_a_limit(tools, problem):
    assert problem in problem_of(IN_LIST, b'{"tools":%b}' % tools)
