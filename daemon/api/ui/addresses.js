// The addresses of an intent, by the names of its workloads.

import { html } from "./vendor/preact.js";

/** Only web addresses may become links. */
const isWeb = (address) => /^https?:\/\//.test(address ?? "");

/** Names an address by its workload, and also by its port if the workload has several. */
const labelOf = (address, all) =>
  all.some((it) => it !== address && it.workload === address.workload)
    ? `${address.workload} (${address.name})`
    : address.workload;

const Open = ({ address: { page, url }, children }) =>
  isWeb(page ?? url)
    ? html`<a class="out" href=${page ?? url} target="_blank" rel="noreferrer noopener">${children ?? page ?? url}</a>`
    : html`<span>${children} <code>${url}</code></span>`;

/** Short links, for a row. */
export const Links = ({ intent: { addresses } }) =>
  addresses.length > 0 &&
  html`<span class="links">${addresses.map((it) => html`<${Open} address=${it}>${labelOf(it, addresses)}<//>`)}</span>`;

/** The whole addresses. */
export const Addresses = ({ intent: { addresses } }) =>
  addresses.length > 0 &&
  html`<dl class="pairs">${addresses.map((it) => html`<dt>${labelOf(it, addresses)}</dt><dd><${Open} address=${it} /></dd>`)}</dl>`;
