// Sends the requests of both pages of the server. The token lasts as long as the browser's tab.
const byId = id => document.getElementById(id);
byId("token").value = sessionStorage.getItem("token") ?? "";
byId("token").addEventListener("input", () => sessionStorage.setItem("token", byId("token").value));

function send(method, path, body) {
  const token = byId("token").value.trim();
  return fetch(`.${path}`, {method, body, headers: token ? {Authorization: `Bearer ${token}`} : {}});
}

async function ask(path, parameters = {}) {
  const response = await send("POST", path, JSON.stringify(parameters));
  const answer = await response.json();
  if (!response.ok) throw Object.assign(new Error(answer.error.message), {status: response.status});
  return answer;
}
