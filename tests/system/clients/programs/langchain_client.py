"""LangChain's ChatOpenAI."""

from langchain_openai import ChatOpenAI
from steps import URL, follow

chat = ChatOpenAI(model="m", base_url=f"{URL}/v1", api_key="none")
elsewhere = ChatOpenAI(model="m", base_url=f"{URL}/v1/other", api_key="none")

follow(
    "langchain-openai",
    call=lambda: chat.invoke("call").content,
    stream=lambda word: (chunk.content for chunk in chat.stream(word)),
    forbidden=lambda: elsewhere.invoke("call"),
)
