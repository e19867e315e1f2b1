// Single sign-on: the button that leads to the provider, and the return from there.

import { live, request } from "./connection.js";
import { h } from "./dom.js";

const SIGN_ON_PATIENCE_MS = 30000;
const SIGN_ON_ANSWER_MS = 45000;
const SIGN_ON_PAUSE_MS = 400;

const signOn = { label: "", isAsked: false, status: "", problem: "", challenged: null };

function showSignOn(status, problem = "") {
  Object.assign(signOn, { status, problem });
  live.changed();
}

/** Repeat a request while no server answers it. `isRepeated` says that an earlier one may have arrived. */
async function insist(method, path, body) {
  const started = Date.now();
  for (let isRepeated = false; ; isRepeated = true) {
    const answer = await request(method, path, body, SIGN_ON_ANSWER_MS);
    if (![0, 503].includes(answer.status) || Date.now() - started > SIGN_ON_PATIENCE_MS) return { ...answer, isRepeated };
    await new Promise((resolve) => setTimeout(resolve, SIGN_ON_PAUSE_MS));
  }
}

async function beginSignOn(isAgain) {
  showSignOn("Asking the provider…");
  const answer = await insist("POST", "sign-on/begin", {});
  if (!answer.ok) return showSignOn("", answer.error);
  sessionStorage.setItem("sign-on", JSON.stringify({ page: location.hash, isAgain }));
  location.assign(answer.url);
}

async function finishSignOn(query) {
  const { page = "", isAgain = true } = JSON.parse(sessionStorage.getItem("sign-on")) ?? {};
  sessionStorage.removeItem("sign-on");
  history.replaceState(null, "", location.pathname + page);
  showSignOn("Logging in…");
  const given = ["state", "code", "iss", "error"].map((name) => [name, query.get(name) ?? ""]);
  const answer = await insist("POST", "sign-on/finish", Object.fromEntries(given));
  if (answer.challenge) {
    signOn.challenged = answer;
    return showSignOn("");
  }
  // A server that has died may have used up the code. The provider still knows the user.
  if (answer.status === 401 && answer.isRepeated && !isAgain) return beginSignOn(true);
  showSignOn("", answer.error);
  if (answer.ok) live.reset("starting");
}

/** The answer to a sign-on that still needs a second factor, once; otherwise null. */
export function takeChallenge() {
  const answer = signOn.challenged;
  signOn.challenged = null;
  return answer;
}

/** The part of the login form. It is empty if the zone has no provider. */
export function signOnChoice() {
  if (!signOn.isAsked) {
    signOn.isAsked = true;
    insist("GET", "sign-on").then((answer) => {
      signOn.label = answer.label ?? "";
      if (signOn.label) live.changed();
    });
  }
  const onclick = () => signOn.status || beginSignOn(false);
  return h("div.sign-on", { "data-key": "sign-on" }, signOn.label && [
    h("button", { type: "button", "aria-disabled": signOn.status && "true", onclick }, signOn.status || `Log in with ${signOn.label}`),
    h("p.problem", { role: "alert" }, signOn.problem)]);
}

// The browser may bring the page back as it was when it left for the provider.
addEventListener("pageshow", (event) => event.persisted && showSignOn(""));
if (new URLSearchParams(location.search).has("state")) finishSignOn(new URLSearchParams(location.search));
