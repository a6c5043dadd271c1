// What htmx does not do: open panels, tell that the page is no longer live, and go on with another
// director when this one is gone.
"use strict";
const $ = id => document.getElementById(id);
const panel = $("panel"), away = $("away");
let beat = Date.now(), age = 0, token = document.body.dataset.token, moving = false;

// A visitor's pages are below a path that is his alone. The browser keeps it for this port, so that
// the bare address leads there as well.
try {
  if (away) localStorage.home = location.pathname;
  else if (location.pathname === "/" && localStorage.home?.startsWith("/~")) location.replace(localStorage.home);
} catch { /* he has told the browser to keep nothing */ }

// A panel opens when something was put into it.
document.addEventListener("htmx:after:swap", () => {
  if (!panel?.childElementCount || panel.open) return;
  panel.showModal();
});
panel?.addEventListener("close", () => { panel.replaceChildren() });
panel?.addEventListener("click", e => { if (e.target === panel) panel.close() });

// The file that is chosen goes into the text, where it can be read before it is pushed.
document.addEventListener("change", async e => {
  if (e.target.id === "file" && e.target.files[0]) $("text").value = await e.target.files[0].text();
});
document.addEventListener("submit", e => { if ($("steps") && e.target.closest("#panel")) $("steps").replaceChildren() }, true);

document.addEventListener("keydown", e => {
  if (e.key === "/" && !e.target.matches("input,textarea")) { document.querySelector("#filter input")?.focus(); e.preventDefault() }
  if (e.key === " " && e.target.matches("a[role=button]")) { e.target.click(); e.preventDefault() }
});

// Every beat says how old what is shown is, and has the token for the next director, and who that may be.
document.querySelector("main")?.addEventListener("beat", e => {
  const [ms, next, ...others] = e.detail.data.split(" ");
  beat = Date.now(); age = +ms;
  if (next) { token = next; document.body.dataset.others = others.join(" ") }
  gone(false);
});
function gone(is) {
  document.body.classList.toggle("gone", is || age > 6000);
  if (away) away.hidden = !is;
  const live = $("live");
  if (live) live.textContent = is || age > 6000 ? Math.round((Date.now() - beat + age) / 1000) + " s old" : "live";
}

// send goes to another director and takes the visitor along.
function send(url) {
  const f = document.createElement("form");
  f.method = "post"; f.action = url + "/login";
  const t = document.createElement("input");
  t.type = "hidden"; t.name = "token"; t.value = token;
  f.append(t); document.body.append(f); f.submit();
}
async function answers(url) {
  try { await fetch(url + "/alive", {mode: "no-cors", signal: AbortSignal.timeout(2000)}); return true } catch { return false }
}
setInterval(async () => {
  if (!away || document.hidden || Date.now() - beat < 7000) return;
  gone(true);
  const others = document.body.dataset.others.split(" ").filter(Boolean);
  if (moving) return;
  moving = true;
  // The SSE extension restores a broken stream, but does not retry one that never began.
  if (await answers("")) htmx.trigger("main", "reconnect");
  else for (const url of others) if (await answers(url)) { send(url); return }
  moving = false;
  away.replaceChildren("This director no longer responds. " + (others.length ? "Try another: " : "The page reconnects automatically."));
  for (const url of others) {
    const a = document.createElement("a");
    a.href = url; a.textContent = url.replace("https://", ""); a.addEventListener("click", e => { e.preventDefault(); send(url) });
    away.append(a, " ");
  }
}, 1000);
// A connection that breaks says more than silence: two seconds are left to make another one.
document.addEventListener("htmx:sse:error", () => { beat = Math.min(beat, Date.now() - 5000) });
document.addEventListener("visibilitychange", () => { beat = Date.now() });

// A link with a token behind the # logs in by itself; the address keeps nothing of it.
const login = $("login");
if (login && location.hash.length > 1) {
  login.token.value = location.hash.slice(1);
  history.replaceState(null, "", "/login");
  login.submit();
}
