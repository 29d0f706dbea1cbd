// Node's fetch and the openai package. conversation.py describes the lines that this program reads
// and prints.

import { createInterface } from "node:readline";
import OpenAI from "openai";
import { VERSION } from "openai/version";

const [url, mode] = process.argv.slice(2);
const client = new OpenAI({ baseURL: `${url}/v1`, apiKey: "none" });
const say = (...fields) => console.log(fields.map((one) => one.replace(/\s+/g, " ")).join("\t"));
const request = (step) => ({
  model: "m",
  messages: [{ role: "user", content: step }],
  stream: step !== "call",
});

async function plain(step) {
  const response = await fetch(url + (step === "forbidden" ? "/sleep" : "/v1/chat/completions"), {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(request(step)),
  });
  let received = "";
  try {
    for await (const piece of response.body) {
      received += Buffer.from(piece);
      say("piece");
    }
  } catch (error) {
    return ["error", String(error), received];
  }
  return response.ok ? ["answer", received] : ["error", `status ${response.status}`, received];
}

async function sdk(step) {
  if (step === "forbidden") return ["answer", (await client.models.delete("m")).id];
  const response = await client.chat.completions.create(request(step));
  if (step === "call") return ["answer", response.choices[0].message.content];
  let text = "";
  for await (const chunk of response) {
    text += chunk.choices[0].delta.content;
    say("piece");
  }
  return ["answer", text];
}

say("version", mode === "plain" ? process.versions.node : VERSION);
for await (const step of createInterface({ input: process.stdin })) {
  const failed = (error) => ["error", error.constructor.name, error.message];
  say(...(await { plain, sdk }[mode](step).catch(failed)));
}
