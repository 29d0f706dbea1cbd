"""The A2A SDK with its JSON-RPC transport."""

from a2a.client import ClientConfig, ClientFactory
from a2a.types import (
    AgentCapabilities,
    AgentCard,
    AgentInterface,
    Message,
    Part,
    Role,
    SendMessageRequest,
)
from anyio.from_thread import start_blocking_portal
from steps import URL, follow, say


def connect(path, *, streaming):
    interface = AgentInterface(url=URL + path, protocol_binding="JSONRPC", protocol_version="1.0")
    capabilities = AgentCapabilities(streaming=True)
    card = AgentCard(name="m", supported_interfaces=[interface], capabilities=capabilities)
    return ClientFactory(ClientConfig(streaming=streaming)).create(card)


async def send(client, word):
    message = Message(message_id="m0", role=Role.ROLE_USER, parts=[Part(text=word)])
    text = ""
    async for event in client.send_message(SendMessageRequest(message=message)):
        text += (event.message.parts or event.artifact_update.artifact.parts)[0].text
        say("piece")
    return text


plain, streaming = connect("/", streaming=False), connect("/", streaming=True)
with start_blocking_portal() as portal:
    follow(
        "a2a-sdk",
        call=lambda: portal.call(send, plain, "call"),
        stream=lambda word: [portal.call(send, streaming, word)],
        # No route table takes a path with an encoded slash.
        forbidden=lambda: portal.call(send, connect("/a%2Fb", streaming=False), "call"),
    )
