// The console's script. Pages work without it, but for what comes piece by piece. It acts on these attributes:
//
//   data-late          the element, which has an id, is taken from the same page once all its parts are there
//   data-refresh=N     the same every N seconds, for as long as the new element has the attribute
//   data-filters=ID    typing into this box sends its form, and replaces the element of that id
//   data-hides=ID      typing into this box hides the rows in that element whose header does not match
//   data-expands=URL   the button shows the element #expanded of that page under its row
//   data-syntax=NAME   the text gets syntax colors; see syntax.js
//   data-events=URL    server-sent events edit the page; see src/streams.rs
//   data-progress=URL  while the field's form waits for its response, it shows this text and a Cancel button
//   data-into=ID       the text of the chosen file goes into that field
//   data-preview=NAMES the text is out of date once one of these fields of its form is edited
//   data-key=K         the key K clicks the element; data-go=K: g and then K
//   data-setting=NAME  the box is a setting of this browser

const ROWS_MAX = 1000;
const RECONNECT_MS = 2000;
const PROGRESS_MS = 500;
const RESUBMIT_MS = 30000;

// The only markup that is parsed is the server's own, which has escaped what users wrote.
const policy = window.trustedTypes?.createPolicy("parts", { createHTML: (text) => text });
const trusted = (text) => policy?.createHTML(text) ?? text;
const all = (selector, root = document) => [...root.querySelectorAll(selector)];
const isSet = (name) => localStorage.getItem(name) === "true";

// Times

const padded = (number, digits = 2) => String(number).padStart(digits, "0");

function dayAndClock(moment) {
  const shifted = new Date(moment - (isSet("local-time") ? moment.getTimezoneOffset() * 60000 : 0));
  return shifted.toISOString().slice(0, 19).split("T");
}

// Fields and filters take times in UTC, so a local time always shows its offset.
function zone(moment) {
  if (!isSet("local-time")) return " UTC";
  const minutes = Math.abs(Math.round(moment.getTimezoneOffset()));
  return `${moment.getTimezoneOffset() > 0 ? "-" : "+"}${padded(Math.floor(minutes / 60))}:${padded(minutes % 60)}`;
}

function showTimes(root) {
  const [today] = dayAndClock(new Date());
  for (const time of all("time[datetime]", root)) {
    const moment = new Date(time.dateTime);
    const [day, clock] = dayAndClock(moment);
    const fraction = "exact" in time.dataset ? `.${padded(moment.getMilliseconds(), 3)}` : "";
    time.textContent = `${day === today ? "" : `${day} `}${clock}${fraction}${zone(moment)}`;
    time.title = time.dateTime;
  }
}

// Parts of a page

// Adapts markup from the server for display.
function prepare(root) {
  showTimes(root);
  all("[data-syntax]", root).forEach(colorize);
}

// Returns a page with all its parts, or reloads the current page if the server redirects.
async function fetchPage(address, signal) {
  const url = new URL(address, location.href);
  url.searchParams.set("whole", "");
  const response = await fetch(url, { signal });
  if (response.redirected) return location.reload();
  return new DOMParser().parseFromString(trusted(await response.text()), "text/html");
}

// Takes the elements of these ids from a page. Focus stays on the link that had it.
async function replace(ids, address, signal) {
  const page = await fetchPage(address, signal);
  if (!page) return;
  if (ids.has("cluster")) document.title = page.title;
  for (const id of ids) {
    const [old, fresh] = [document.getElementById(id), page.getElementById(id)];
    if (!fresh) {
      old?.replaceChildren(...all(".alert", page));
      old?.removeAttribute("data-refresh");
      continue;
    }
    prepare(fresh);
    const focused = old?.contains(document.activeElement) && document.activeElement.getAttribute("href");
    old?.replaceWith(fresh);
    if (focused) all("a", fresh).find((link) => link.getAttribute("href") === focused)?.focus();
  }
}

function showLostConnection(error) {
  if (error.name === "AbortError") return;
  const line = Object.assign(document.createElement("p"), { className: "alert", role: "alert", id: "lost" });
  line.textContent = "The console is not responding. This page may be out of date.";
  if (!document.getElementById("lost")) document.getElementById("alerts").append(line);
}

const hideLostConnection = () => document.getElementById("lost")?.remove();

let loading = new AbortController();
let refreshTimer;

// Replaces elements in place of the load that is under way, and plans the next refresh.
async function load(ids, address = location.href) {
  loading.abort();
  clearTimeout(refreshTimer);
  const { signal } = (loading = new AbortController());
  const late = all("[data-late]").map((element) => element.id);
  if (ids.length || late.length) {
    await replace(new Set([...ids, ...late]), address, signal).then(hideLostConnection, showLostConnection);
  }
  const seconds = all("[data-refresh]").map((element) => Number(element.dataset.refresh));
  if (seconds.length && !signal.aborted) refreshTimer = setTimeout(refresh, Math.min(...seconds) * 1000);
}

function refresh() {
  if (document.hidden) return;
  // An open form, and focus on anything but a link, would be lost.
  const isInUse = (element) => element.querySelector("details[open], :focus:not(a)");
  load(all("[data-refresh]").filter((element) => !isInUse(element)).map((element) => element.id));
}

// A row with an unsaved edit stays visible, because saving the form also submits its hidden rows.
function hideRows(box) {
  const container = document.getElementById(box.dataset.hides);
  const wanted = box.value.trim().toLowerCase();
  const rows = all("tbody tr", container);
  for (const row of rows) {
    const [field, original] = all("input, select", row);
    const isEdited = field && field.value !== (original?.value ?? "");
    row.hidden = !isEdited && !row.cells[0].textContent.toLowerCase().includes(wanted);
  }
  container.querySelector(".empty").hidden = rows.some((row) => !row.hidden);
}

// The rows are already filtered, and submitting the search would discard the edits.
document.addEventListener("submit", (event) => {
  if (event.target.querySelector("[data-hides]")) event.preventDefault();
});

let typingTimer;

document.addEventListener("input", ({ target }) => {
  if (target.dataset.hides) hideRows(target);
  else if (!target.dataset.filters) return;
  clearTimeout(typingTimer);
  typingTimer = setTimeout(() => {
    const url = new URL(location.href);
    url.search = new URLSearchParams(new FormData(target.form));
    history.replaceState(null, "", url);
    if (target.dataset.filters) load([target.dataset.filters], url);
  }, 120);
});

async function readFile(chooser) {
  const field = document.getElementById(chooser.dataset.into);
  try {
    field.value = new TextDecoder("utf-8", { fatal: true }).decode(await chooser.files[0].arrayBuffer());
    chooser.setCustomValidity("");
  } catch {
    field.value = "";
    chooser.setCustomValidity("This file is not UTF-8 text. Convert it, or load it with ottla load.");
    chooser.reportValidity();
    field.addEventListener("input", () => chooser.setCustomValidity(""), { once: true });
  }
}

document.addEventListener("input", ({ target }) => {
  for (const preview of target.form ? all("[data-preview]", target.form) : []) {
    if (preview.dataset.preview.split(" ").includes(target.name)) preview.textContent = "Click Preview to count the records.";
  }
});

document.addEventListener("change", async ({ target }) => {
  if (target.dataset.into && target.files[0]) {
    await readFile(target);
  } else if (target.dataset.setting) {
    localStorage.setItem(target.dataset.setting, target.checked);
    showTimes(document);
  }
});

// Slow forms

// A second submission would abandon the first, and the server would reject it as a repeat.
let submitted = null;
const allowSubmission = () => (submitted = null);

document.addEventListener("submit", (event) => {
  const form = event.target;
  // A download leaves the page in place.
  if (form.method !== "post" || form.querySelector("[name=action]").value === "export") return;
  const isRunning = submitted?.form === form && (form.contains(progressBar ?? null) || event.timeStamp - submitted.time < RESUBMIT_MS);
  if (isRunning) event.preventDefault();
  else submitted = { form, time: event.timeStamp };
});

// After a fast response, the second half of a double click lands on the next page.
document.addEventListener("click", (event) => {
  if (event.detail > 1 && event.target.closest("form[method=post] button")) event.preventDefault();
});

window.addEventListener("pageshow", allowSubmission);
document.addEventListener("keydown", ({ key }) => key === "Escape" && allowSubmission());

let progressBar;

document.addEventListener("submit", async ({ target, defaultPrevented }) => {
  const address = target.querySelector("[data-progress]")?.dataset.progress;
  if (!address || defaultPrevented) return;
  progressBar?.remove();
  const status = Object.assign(document.createElement("span"), { role: "status", textContent: "Running" });
  const cancel = Object.assign(document.createElement("button"), { type: "button", textContent: "Cancel" });
  progressBar = Object.assign(document.createElement("div"), { className: "bar full" });
  progressBar.append(cancel, status);
  target.append(progressBar);
  // Abandoning the request closes its connection, which stops the query.
  cancel.onclick = () => {
    window.stop();
    allowSubmission();
    cancel.remove();
    status.textContent = "Canceled. Statements that were already sent remain in effect.";
  };
  while (cancel.isConnected) {
    await new Promise((resolve) => setTimeout(resolve, PROGRESS_MS));
    const response = await fetch(address).catch(() => null);
    const isText = response?.headers.get("content-type")?.startsWith("text/plain");
    const text = isText && (await response.text().catch(() => ""));
    if (cancel.isConnected) status.textContent = text || "Running";
  }
});

window.addEventListener("pagehide", () => progressBar?.remove());

// Expanded rows

async function toggleRow(button) {
  const row = button.closest("tr");
  const wasExpanded = button.getAttribute("aria-expanded") === "true";
  button.setAttribute("aria-expanded", !wasExpanded);
  if (wasExpanded) return row.nextElementSibling.remove();
  const expansion = Object.assign(document.createElement("tr"), { className: "expansion" });
  const cell = Object.assign(expansion.insertCell(), { colSpan: row.cells.length, textContent: "Waiting for the record." });
  row.after(expansion);
  try {
    const page = await fetchPage(button.dataset.expands);
    const content = page?.querySelector("#expanded, .alert");
    // The session has ended, and the server has sent the login page.
    if (!content) return location.reload();
    content.removeAttribute("id");
    prepare(content);
    cell.replaceChildren(content);
  } catch {
    cell.textContent = "The console is not responding. Collapse the row and expand it again.";
  }
}

// A click anywhere in the row also toggles it, unless the click follows a link or ends a selection.
document.addEventListener("click", ({ target }) => {
  const button = target.closest("tr")?.querySelector("[data-expands]");
  if (target === button || (button && !target.closest("a") && getSelection().isCollapsed)) toggleRow(button);
});

// Events

function edit([how, id, markup]) {
  const element = document.getElementById(id);
  if (!element) return;
  const template = document.createElement("template");
  template.innerHTML = trusted(markup);
  prepare(template.content);
  element[how](template.content);
  while (element.childElementCount > ROWS_MAX) {
    const oldest = how === "prepend" ? element.lastElementChild : element.firstElementChild;
    if (oldest.matches(".expansion")) oldest.previousElementSibling?.remove();
    oldest.remove();
  }
}

// Browsers open six connections to a host. So a hidden tab closes its stream, and goes on from there when it is seen.
function follow(address) {
  const url = new URL(address, location.href);
  let source, timer, hasEnded;
  const close = () => {
    clearTimeout(timer);
    source?.close();
  };
  const open = () => {
    close();
    if (hasEnded || document.hidden) return;
    source = new EventSource(url);
    source.onopen = hideLostConnection;
    source.onmessage = ({ data, lastEventId }) => {
      if (lastEventId) url.searchParams.set("resume", lastEventId);
      JSON.parse(data).forEach(edit);
    };
    source.addEventListener("end", () => {
      hasEnded = true;
      close();
    });
    source.onerror = (error) => {
      close();
      timer = setTimeout(() => (showLostConnection(error), open()), RECONNECT_MS);
    };
  };
  document.addEventListener("visibilitychange", open);
  open();
}

// Keys

function moveToRow(step) {
  const links = all("main tbody tr").map((row) => row.querySelector("a")).filter(Boolean);
  const current = links.findIndex((link) => link.closest("tr").contains(document.activeElement));
  links[current < 0 ? 0 : current + step]?.focus();
}

// Toggles the row that has the focus, or the row whose expansion has it.
function toggleFocusedRow() {
  const focused = document.activeElement.closest("tr");
  const isInExpansion = focused?.matches(".expansion");
  const button = (isInExpansion ? focused.previousElementSibling : focused)?.querySelector("[data-expands]");
  if (isInExpansion) button.focus();
  if (button) toggleRow(button);
}

let previousKey;

document.addEventListener("keydown", (event) => {
  const { key, target } = event;
  const isTyping = target.closest("textarea, select, input:not([type=checkbox], [type=radio])");
  if (key === "Escape" && isTyping) target.blur();
  if (isTyping || isSet("no-keys") || event.ctrlKey || event.metaKey || event.altKey) return;
  const follows = previousKey === "g";
  previousKey = follows ? null : key;
  const named = all(follows ? "[data-go]" : "[data-key]").find(({ dataset }) => (dataset.go ?? dataset.key) === key);
  if (named) named.click();
  else if (key === "/") document.querySelector("input[type=search]")?.focus();
  else if (key === "?") document.getElementById("keys")?.togglePopover();
  else if (key === "e") toggleFocusedRow();
  else if (key === "j" || key === "k") moveToRow(key === "j" ? 1 : -1);
  else return;
  event.preventDefault();
});

// Start

for (const box of all("[data-setting]")) box.checked = isSet(box.dataset.setting);
for (const element of all("[data-events]")) follow(element.dataset.events);
document.addEventListener("visibilitychange", refresh);
prepare(document);
load([]);
