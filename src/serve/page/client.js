// Sends HTTP requests for the server's two pages. The access token is kept until the browser tab is closed.
const byId = id => document.getElementById(id);
byId("token").value = sessionStorage.getItem("token") ?? "";
byId("token").addEventListener("input", () => sessionStorage.setItem("token", byId("token").value));

function send(method, path, body) {
  const token = byId("token").value.trim();
  return fetch(`.${path}`, {method, body, headers: token ? {Authorization: `Bearer ${token}`} : {}});
}

// Posts `parameters` as JSON and returns the parsed response. An error response throws an Error with its `status`.
async function ask(path, parameters = {}) {
  const response = await send("POST", path, JSON.stringify(parameters));
  const answer = await response.json();
  if (!response.ok) throw Object.assign(new Error(answer.error.message), {status: response.status});
  return answer;
}
