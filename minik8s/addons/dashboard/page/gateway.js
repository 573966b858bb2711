// The one WebSocket to `mk8s dashboard`, which carries every call. cli/dashboard/calls.py describes the protocol.
import { shallowReactive } from "./lib/vue.js";

const HEARTBEAT_MS = 3000;
const decoder = new TextDecoder();
const calls = new Map();
let socket, opened, lastId = 0;

/** `problem` is "" while all is well, else "gateway", "unreachable" or "unready". */
export const connection = shallowReactive({ problem: "", detail: "" });

/** A failed call. `code` is the HTTP status, or 0 if the API server was not reached. */
export class CallError extends Error {
  constructor({ code, message }) {
    super(message);
    this.code = code;
  }
}

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function connect() {
  socket = new WebSocket(`ws://${location.host}${location.pathname}socket`);
  socket.binaryType = "arraybuffer";
  socket.onmessage = ({ data }) => receive(new Uint8Array(data));
  opened = new Promise((resolve) => {
    socket.onopen = resolve;
    socket.onclose = () => {
      Object.assign(connection, { problem: "gateway", detail: "" });
      for (const { reject } of calls.values()) reject(disconnected());
      resolve();
      setTimeout(connect, 1500);
    };
  });
}

const disconnected = () => new CallError({ code: 0, message: "the connection to mk8s dashboard is closed" });

function receive(bytes) {
  const end = bytes.indexOf(10);
  const [id, kind] = decoder.decode(bytes.subarray(0, end)).split(" ");
  const waiting = calls.get(Number(id)), payload = bytes.subarray(end + 1);
  if (kind === "data") waiting?.onData(payload);
  else if (kind === "end") waiting?.resolve(decoder.decode(payload));
  else waiting?.reject(new CallError(JSON.parse(decoder.decode(payload))));
}

function send(message) {
  if (socket.readyState === WebSocket.OPEN) socket.send(JSON.stringify(message));
}

/**
 * Start a call and resolve with its final text. A streaming call passes its bytes to `onData`, and ends early when
 * `signal` aborts. `onStart` receives a function that writes to a shell's channel.
 */
export async function start(name, args, { signal, onData, onStart } = {}) {
  await opened;
  if (signal?.aborted) return "";
  if (socket.readyState !== WebSocket.OPEN) throw disconnected();
  const id = ++lastId;
  const cancel = () => (send({ id, cancel: true }), calls.get(id).resolve(""));
  try {
    return await new Promise((resolve, reject) => {
      calls.set(id, { resolve, reject, onData });
      signal?.addEventListener("abort", cancel);
      send({ id, call: name, arguments: args });
      onStart?.((channel, input) => send({ id, channel, input }));
    });
  } finally {
    calls.delete(id);
    signal?.removeEventListener("abort", cancel);
  }
}

/** Make a call that has one JSON result. */
export const call = async (name, args = {}) => JSON.parse(await start(name, args));

/** Send a request to the API server. `more` holds params, body, content_type, headers or timeout. */
export const api = (method, path, more = {}) => call("request", { method, path, ...more });

/** Stream a GET, and pass each batch of complete lines to `onLines`. */
export async function streamLines(args, signal, onLines) {
  const utf8 = new TextDecoder();
  let rest = "";
  const onData = (bytes) => {
    const lines = (rest + utf8.decode(bytes, { stream: true })).split("\n");
    rest = lines.pop();
    if (rest.length > 1 << 23) lines.push(rest), (rest = ""); // a log without line breaks; no object is this large
    if (lines.length) onLines(lines);
  };
  await start("stream", args, { signal, onData });
  if (rest && !signal.aborted) onLines([rest]);
}

/** Ask /readyz and record the answer. A paused API server keeps its watches open, so only this notices it. */
export async function checkHealth() {
  let [problem, detail] = ["", ""];
  try {
    await start("request", { method: "GET", path: "/readyz", timeout: 5 });
  } catch (error) {
    // The message has only the beginning of a long report.
    const failed = [...error.message.matchAll(/\[-\](\S+) failed/g)].map((match) => match[1]).join(", ");
    if (socket.readyState !== WebSocket.OPEN) problem = "gateway";
    else if (error.code === 0) [problem, detail] = ["unreachable", error.message];
    else if (error.code !== 403) [problem, detail] = ["unready", failed ? `failing checks: ${failed}` : error.code === 500 ? "mk8s status shows why" : error.message];
  }
  Object.assign(connection, { problem, detail });
}

async function heartbeat() {
  for (;;) {
    await sleep(connection.problem ? 500 : HEARTBEAT_MS);
    if (!document.hidden) await checkHealth();
  }
}

connect();
heartbeat();
