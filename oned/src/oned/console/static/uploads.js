// Uploads the file of an image in parts. After a failure it continues, through whichever server answers.

import { notice } from "./actions.js";
import { socketUrl } from "./connection.js";
import { h, patch } from "./dom.js";
import { KB, MB, bytes } from "./format.js";
import { openForm, submit } from "./forms.js";
import { sha256 } from "./sha256.js";
import { taskSummary } from "./tasks.js";
import { link, meter } from "./widgets.js";

/** Each failure halves the parts, since a proxy may limit the size of requests. */
const [PART_MAX, PART_MIN] = [64 * MB, 512 * KB];
const PAUSE_MS = 500;
const STALL_MS = 20000;
/** The zone gives up on the image by then. */
const PATIENCE_MS = 900000;
const GONE = 410;
const PASSING = [0, 408, 413, 416, 429, 500, 502, 503, 504];

const running = new Set();
export const isUploading = (id) => running.has(id);
addEventListener("beforeunload", (event) => running.size > 0 && event.preventDefault());

function chooseFile(chosen) {
  const input = h("input", { type: "file", onchange: () => chosen(input.files[0]) });
  input.click();
}

/**
 * Ask for a file and its image's settings, create the image, send the file, and open the image's page.
 * With `ready`, the present page stays, and `ready(id)` is called once the image can be used.
 */
export const uploadImage = (ready) => chooseFile((file) => {
  const name = file.name.replace(/(\.(qcow2|img|raw|iso|vmdk|vhdx?|vdi|ova|gz|xz|bz2|zst))+$/i, "");
  const values = { NAME: name, TYPE: /\.iso$/i.test(file.name) ? "CDROM" : "OS", PATH: file.name, UPLOAD_BYTES: file.size };
  let checksum;
  const prepare = async (say) => {
    checksum ??= await sha256(file, (done) => say(`Computing the checksum: ${Math.floor((100 * done) / file.size)}%`));
    return checksum && { SHA256: checksum };
  };
  const done = ({ id }) => {
    send(id, file, ready);
    if (!ready) location.hash = `#/images/${id}`;
  };
  openForm({ form: "image-upload", announce: () => {}, values }, { subject: `${file.name}, ${bytes(file.size)}`, prepare, done });
});

export const continueUpload = ({ id }) => chooseFile((file) => send(id, file));

/** Resolves to { status, text }; the status is 0 without an answer. `fetch` reports no progress. */
function exchange(method, path, body, signal, progressed) {
  return new Promise((resolve) => {
    const request = new XMLHttpRequest();
    const abort = () => request.abort();
    let stall = setTimeout(abort, STALL_MS);
    request.upload.onprogress = ({ loaded }) => {
      clearTimeout(stall);
      stall = setTimeout(abort, STALL_MS);
      progressed(loaded);
    };
    request.onloadend = () => {
      clearTimeout(stall);
      signal.removeEventListener("abort", abort);
      resolve({ status: request.status, text: request.responseText });
    };
    signal.addEventListener("abort", abort);
    request.open(method, path);
    request.setRequestHeader("X-OneZone-Console", "1");
    request.setRequestHeader("Cache-Control", "no-cache");
    request.send(body);
  });
}

function parsed(text) {
  try {
    return JSON.parse(text) ?? {};
  } catch {
    return { error: text.startsWith("<") ? "" : text.trim() };
  }
}

/** Resolves to the reason for giving up, or to "" once the image takes no more data. */
async function transfer(id, file, signal, show) {
  let [offset, sent, size, lastProgress] = [null, 0, PART_MAX, Date.now()];
  while (!signal.aborted) {
    // After a failure, and at the end, only the datastore's host knows how much has arrived.
    const part = offset !== null && offset < file.size ? file.slice(offset, offset + size) : null;
    if (part && !(await part.slice(0, 1).arrayBuffer().catch(() => null))) return "The file has changed, or can no longer be read.";
    const { status, text } = await exchange(part ? "PUT" : "GET", `upload/${id}${part ? `?offset=${offset}` : ""}`, part, signal, (loaded) => show(offset + loaded));
    const answer = parsed(text);
    if (status === GONE) return "";
    if (status === 200 && answer.length !== undefined) {
      if (answer.length !== file.size) return `This is another file. The image waits for one of ${answer.length} bytes.`;
      if (answer.offset !== sent || sent === file.size) lastProgress = Date.now();
      offset = sent = answer.offset;
      show(sent, sent === file.size && "Verifying the checksum…");
      if (sent < file.size) continue;
    } else {
      const problem = answer.error || (status ? `The answer was HTTP ${status}` : "The server does not answer");
      if (!PASSING.includes(status) || Date.now() - lastProgress > PATIENCE_MS) return problem;
      if (part) size = Math.max(Math.min(size, part.size) >> 1, PART_MIN);
      offset = null;
      show(sent, `${problem}. Trying again…`);
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  return "";
}

/** Resolves to the image's view once it is no longer busy, through whichever server answers; to null if that takes too long. */
async function verdict(id, signal, isWanted) {
  const deadline = Date.now() + PATIENCE_MS;
  const isOver = () => signal.aborted || !isWanted() || Date.now() > deadline;
  while (!isOver()) {
    const socket = new WebSocket(socketUrl("live"));
    const answer = await new Promise((resolve) => {
      let stall = setTimeout(resolve, STALL_MS);
      socket.onopen = () => socket.send(JSON.stringify({ image: { view: "image", id } }));
      socket.onclose = () => resolve();
      socket.onmessage = ({ data }) => {
        const message = JSON.parse(data);
        clearTimeout(stall);
        stall = setTimeout(resolve, STALL_MS);
        if (message.key && message.data?.group !== "busy") resolve(message);
        else if (isOver()) resolve();
      };
    });
    socket.close();
    if (answer) return answer;
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  return null;
}

async function send(id, file, ready) {
  const [title, cancelling, tray] = [`Upload: ${file.name}`, new AbortController(), h("div.notice.info.upload")];
  const show = (done, detail) => patch(tray,
    h("div", h("strong", title),
      h("div", { "aria-live": "off" }, meter(done, file.size, `${bytes(done)} of ${bytes(file.size)}`, { isProgress: true })),
      detail && h("p", detail)),
    h("button", { "aria-label": `Cancel the upload of ${file.name}`, onclick: () => cancelling.abort() }, "Cancel"));
  show(0);
  document.getElementById("notices").append(tray);
  running.add(id);
  const began = Date.now();
  const problem = await transfer(id, file, cancelling.signal, show);
  running.delete(id);
  if (!problem) show(file.size, "The datastore checks the file…");
  const image = !problem && (await verdict(id, cancelling.signal, () => tray.isConnected));
  if (!tray.isConnected) return; // The user has logged out.
  tray.remove();
  const page = link(`images/${id}`, "The image's page");
  if (cancelling.signal.aborted) {
    const answer = await submit({ form: "image-delete", id });
    notice(answer.ok ? "good" : "bad", title, "Cancelled.", answer.ok ? "The image is deleted." : `The image is not deleted. ${answer.error}`);
  } else if (problem) notice("bad", title, problem, [page, " lets you continue the upload, or delete the image."]);
  else if (!image) notice("info", title, ["The datastore still checks the file. ", page, " will show the result."]);
  else if (image.error) notice("bad", title, "The image is deleted, or no longer yours.");
  else if (image.data.group === "error") notice("bad", title, image.data.error, [page, " lets you delete the image."]);
  else {
    notice("good", title, `${taskSummary({ status: "done", seconds: Math.round((Date.now() - began) / 1000) })}.`, "The image is ready.");
    ready?.(id);
  }
}
