// The page that shows a model. All of its data comes from routes that check the token.
let model = null;
let user = "";  // Empty for a new visitor.
let clicks = [];
let previous = null;  // The items last recommended to this user. Items that are not among them are marked as new.
const latestLoads = new Map();

const nameOf = item => item.title ?? item.item;
const isSingleColumn = () => getComputedStyle(byId("latest")).display !== "none";
const noteRow = text => element("li", {class: "soft small"}, text);

// Fills the element with the id `list` with the rows from `makeRows`, unless a newer call for that list has started.
async function loadList(list, makeRows) {
  latestLoads.set(list, makeRows);
  const rows = await makeRows().catch(error => [noteRow(error.message)]);
  if (latestLoads.get(list) === makeRows) byId(list).replaceChildren(...(rows.length ? rows : [noteRow("No items.")]));
}

function itemRow(item, note = "", kind = "") {
  return element("li", {class: kind},
    element("button", {class: "name", title: `Item ${item.item}`, click: () => toggleClick(item)}, nameOf(item)),
    element("button", {class: "small", "aria-label": `Similar to ${nameOf(item)}`, click: () => showSimilar(item)}, "similar"),
    note && element("span", {class: "note soft"}, note));
}

function toggleClick(item) {
  const others = clicks.filter(one => one.item !== item.item);
  clicks = others.length < clicks.length ? others : [...clicks, item];
  showRecommendations();
  if (isSingleColumn()) byId("results").scrollIntoView();
}

function showRecommendations() {
  const note = model.highest_rating === null ? "Just clicked" : `Just rated ${model.highest_rating}`;
  const clicked = item => itemRow(item, `${note}. Click again to undo.`, "clicked");
  byId("clicks").replaceChildren(...clicks.map(clicked).reverse());
  byId("latest").replaceChildren(...clicks.slice(-1).map(clicked));
  const who = {user: user || null, recent: clicks.map(({item}) => ({item, value: model.highest_rating}))};
  const where = Object.fromEntries([...byId("filters").children].filter(one => one.value).map(one => [one.name, one.value]));
  loadList("recommendations", async () => {
    const list = await ask("/recommend", {...who, where, fallback: "popular"});
    const items = list.items.map(one => one.item);
    const before = previous ?? items;
    previous = items;
    // A model that does not store its interactions has no explanations.
    const reasons = list.fallback ? null : await ask("/explain", {...who, items, top: 2}).catch(() => null);
    return list.items.map((item, k) => {
      const parts = reasons?.items[k].because ?? [], size = one => one.adds ?? one.cosine;
      const because = parts.filter(one => size(one) > Math.abs(size(parts[0])) / 3).map(nameOf).join(" and ");
      const why = list.fallback ? "Popular" : `${item.score.toFixed(2)}${because && `, because of ${because}`}`;
      return itemRow(item, why, before.includes(item.item) ? "" : "new");
    });
  });
}

// The user id is kept in the URL fragment, which browsers do not send to servers or proxies.
const userFragment = id => `#${new URLSearchParams({user: id})}`;

function chooseUser(id) {
  if (id !== user) history.pushState(null, "", userFragment(id));
  showUser();
}

function showUser() {
  user = new URLSearchParams(location.hash.slice(1)).get("user") ?? model.example_users[0] ?? "";
  history.replaceState(null, "", userFragment(user));
  byId("user").value = user;
  clicks = [];
  previous = null;
  showRecommendations();
  loadList("history", async () => {
    if (!user) return [noteRow("A new visitor has no earlier interactions.")];
    const {items, count, is_complete: isComplete} = await ask("/history", {user, top: 100});
    const unit = model.highest_rating === null ? "weight" : "rating";
    const noteOf = ({type, value, time}) =>
      [type, value !== undefined && `${unit} ${Number(value.toPrecision(3))}`, time && new Date(1000 * time).toLocaleString()];
    const rows = items.map(item => itemRow(item, noteOf(item).filter(Boolean).join(", ")));
    if (count > items.length) rows.push(noteRow(`and ${count - items.length} more`));
    return isComplete ? rows : [...rows, noteRow("This model does not store its training interactions.")];
  });
}

function showSimilar(item) {
  byId("browsing").textContent = `Similar to ${nameOf(item)}`;
  byId("browsing").scrollIntoView({block: isSingleColumn() ? "start" : "nearest"});
  loadList("items", async () => (await ask("/similar", {item: item.item})).items.map(one => itemRow(one, `cosine ${one.score.toFixed(2)}`)));
}

function showSearch() {
  byId("browsing").textContent = "Items";
  loadList("items", async () => (await ask("/items", {search: byId("search").value, top: 15})).items.map(item => itemRow(item)));
}

async function start() {
  try {
    model = await ask("/model");
  } catch (error) {
    byId("access").hidden = error.status !== 401 && error.status !== 403;
    byId("problem").textContent = error.status === 401 && !byId("token").value ? "This server requires a token." : error.message;
    if (error.status === 503) setTimeout(start, 1000);
    return;
  }
  byId("problem").textContent = "";
  byId("access").hidden = true;
  byId("model").hidden = false;
  byId("about").textContent = `${model.users.toLocaleString("en")} users, ${model.items.toLocaleString("en")} items, ` +
    `${model.factors} factors, ${model.loss} loss, version ${model.version}`;
  byId("users").replaceChildren(...[...model.example_users, ""].flatMap(id =>
    [element("button", {click: () => chooseUser(id)}, id || "New visitor"), " "]));
  byId("filters").replaceChildren(...Object.entries(model.categories).map(([name, values]) =>
    element("select", {name, "aria-label": name, change: showRecommendations},
      element("option", {value: ""}, isNaN(name) ? `Any ${name}` : "Any category"), ...values.sort().map(value => element("option", {value}, value)))));
  showUser();
  showSearch();
}

let searchTimer;
byId("search").addEventListener("input", () => {
  clearTimeout(searchTimer);
  searchTimer = setTimeout(showSearch, 150);
});
byId("user").addEventListener("change", () => chooseUser(byId("user").value.trim()));
addEventListener("popstate", () => model && showUser());
byId("token").addEventListener("change", start);
start();
