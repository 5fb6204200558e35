// The market: offers that match a selector and those that don't, own offers, contracts and ratings.

import { Act } from "./act.js";
import { useApi } from "./api.js";
import { useNames, Words } from "./names.js";
import { Offer } from "./offer.js";
import { Age, Copy, newestFirst, Section, State, Table } from "./parts.js";
import { call } from "./session.js";
import { amounts, count, isLive, options, price, word } from "./values.js";
import { html, useState } from "./vendor/preact.js";

const capacity = (offer) =>
  html`${amounts(offer.available)} <small>of ${amounts({ cpu: offer.characteristics.cpu, memory: offer.characteristics.memory, gpu: offer.characteristics.gpu })} ${offer.characteristics.gpuModel} ${offer.properties.additional["gpu-memory"]}</small>`;

function Search({ nameOf }) {
  const [selector, setSelector] = useState("");
  const [found, setFound] = useState({});
  const search = async (event) => {
    event?.preventDefault();
    setFound({ ...found, isBusy: true });
    setFound(
      await call("POST", "/v1/discover", { selector, explain: true }).catch((error) => ({ error: error.message })),
    );
  };
  const rows = found.candidates && [
    ...found.candidates.map((it) => ({ ...it, text: it.rank ? `${it.rank}. ${it.why}` : it.why })),
    ...found.ruledOut.map((it) => ({
      ...it.candidate,
      text: it.filter?.startsWith("a partition of")
        ? `can't provide this amount: it has ${it.has}`
        : it.filter
          ? `doesn't meet ${it.filter}: it has ${it.has}`
          : it.rejected,
      isOut: true,
    })),
  ];
  const columns = [
    ["Matches", (it) => html`<${State} name=${it.isOut || !it.rank ? "no" : "yes"} />`],
    ["Details", (it) => it.text],
    ["Provider", (it) => html`${nameOf(it.provider)} <small>${it.domain}</small>`],
    ["Available", capacity],
    ["Total price", (it) => price(it.price)],
    ["", (it) => !it.isOut && it.rank && html`<${Reserve} offer=${it} search=${search} />`],
  ];
  return html`
    <${Section} title="Find offers">
      <form class="row" onSubmit=${search}>
        <input type="text" aria-label="Selector" placeholder="cpu>=2, location=IT, price<=0.10EUR/h" value=${selector} onInput=${(event) => setSelector(event.target.value)} />
        <button class="main" disabled=${found.isBusy}>${found.isBusy ? "Searching…" : "Search all nodes"}</button>
      </form>
      ${found.error && html`<p class="problem"><${Words} text=${found.error} /></p>`}
      ${
        rows &&
        html`
        <p class="soft" role="status">${count(found.asked, "node")} asked${found.silent ? `, ${found.silent} didn't respond` : ""}. ${found.remarks.join(" ")}</p>
        <${Table} data=${{ value: rows }} columns=${columns} label="Offers" id=${(it) => it.id + it.provider} empty="No other nodes are offering capacity." />
        ${found.candidates.length > 1 && html`<p class="soft">Offers are ranked by waste (unneeded capacity), price, latency and doubt (a low rating of the provider).</p>`}`
      }
      <details><summary>Equivalent command</summary><${Copy} text=${`tombolo discover ${selector && `${word(selector)} `}--explain`} /></details>
    <//>`;
}

const Reserve = ({ offer, search }) => html`
  <${Act} label="Reserve" title=${`Reserve part of offer ${offer.id.slice(0, 8)}`} verb="Sign the contract"
    text="Workloads reserve capacity automatically. Use this to reserve it in advance."
    fields=${[
      { name: "cpu", label: "CPU", value: "500m" },
      { name: "memory", label: "Memory", value: "64Mi" },
    ]}
    command=${(values) => `tombolo reserve ${offer.id}${options(values)}`}
    run=${async (resources) => {
      const { contract, price: agreed } = await call("POST", "/v1/reservations", {
        flavour: offer.id,
        provider: offer.provider,
        resources,
      });
      search();
      return {
        text: `The contract costs ${price(agreed)}. It expires unless a workload uses it within 5 minutes. To use it, run:`,
        copy: `tombolo submit --wait --contract ${contract} FILE`,
      };
    }} />`;

const Withdraw = ({ id }) => html`
  <${Act} label="Withdraw" title="Withdraw this offer?" isDanger text="Existing contracts continue until they end."
    command=${() => `tombolo flavours withdraw ${id}`} run=${async () => void (await call("DELETE", `/v1/flavours/${id}`))} />`;

const Release = ({ contract, other }) => html`
  <${Act} label="End" title=${`End contract ${contract.id.slice(0, 8)}?`} isDanger text=${`This contract with ${other} covers ${amounts(contract.partition)}. Ending it stops its workloads.`}
    command=${() => `tombolo release ${contract.id}`} run=${async () => void (await call("POST", "/v1/release", { id: contract.id }))} />`;

export function Market({ node }) {
  const nameOf = useNames();
  const offers = useApi("/v1/flavours", "flavours");
  const contracts = useApi("/v1/contracts", "contracts");
  const ratings = useApi("/v1/ratings", "contracts");
  const other = (it) => nameOf(it.buyer === node.id ? it.seller : it.buyer);
  const sorted = contracts.value?.toSorted((one, two) => isLive(two) - isLive(one) || newestFirst("start")(one, two));
  return html`
    <${Search} nameOf=${nameOf} />
    <${Section} title="This node's offers" actions=${html`<${Offer} own=${offers.value ?? []} />`}>
      <${Table} data=${offers} label="This node's offers" id=${(it) => it.id} empty="This node isn't offering any capacity."
        columns=${[
          ["Offer", (it) => html`<code>${it.id.slice(0, 8)}</code>`],
          ["Kind", (it) => it.kind],
          ["Available", capacity],
          ["Total price", (it) => price(it.price)],
          ["", (it) => html`<${Withdraw} id=${it.id} />`],
        ]} />
    <//>
    <${Section} title="Contracts">
      <${Table} data=${{ ...contracts, value: sorted }} label="Contracts" id=${(it) => it.id} empty="There are no contracts."
        columns=${[
          ["Contract", (it) => html`<code>${it.id.slice(0, 8)}</code>`],
          [
            "State",
            (it) =>
              html`<${State} name=${it.state} /> <small>${it.state === "Signed" ? "not in use yet" : it.reason === it.state ? "" : it.reason}</small>`,
          ],
          ["This node's role", (it) => it.role],
          ["Other party", other],
          ["Capacity", (it) => amounts(it.partition)],
          ["Price", (it) => price(it.price)],
          ["Ends", (it) => isLive(it) && html`<${Age} at=${it.end} />`],
          ["", (it) => isLive(it) && html`<${Release} contract=${it} other=${other(it)} />`],
        ]} />
    <//>
    <${Section} title="Ratings">
      <${Table} data=${ratings} label="Ratings" id=${(it) => it.peer} empty="This node hasn't rated any other nodes yet."
        columns=${[
          ["Node", (it) => nameOf(it.peer)],
          ["Score", (it) => it.score.toFixed(2)],
          ["Contracts", (it) => it.contracts],
          ["Failures", (it) => it.failures],
          ["Round-trip time", (it) => (it.roundTripMs == null ? "" : `${it.roundTripMs} ms`)],
        ]} />
    <//>`;
}
