"use strict";
// Builds the elements of all pages. Children are appended as nodes or as text, so no text is ever parsed as HTML.

function populate(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (typeof value === "function") node.addEventListener(name, value);
    else node.setAttribute(name, value);
  }
  node.append(...children.filter(child => child !== null && child !== ""));
  return node;
}
const element = (tag, attributes, ...children) => populate(document.createElement(tag), attributes, children);
const shape = (tag, attributes, ...children) =>
  populate(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
