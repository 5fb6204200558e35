// The form that offers capacity of this machine.

import { Act } from "./act.js";
import { call } from "./session.js";
import { withText } from "./values.js";
import { html } from "./vendor/preact.js";

/** The smallest part that a customer can buy, and the step to larger ones, as in the offer of `tombolo init`. */
const PART = { cpu: "100m", memory: "16Mi", pods: "1" };
const MIB = 16;

/** Returns the offer for the values of the form, in whole parts. */
function offer({ name, cores, memory, storage, amount, currency, hasContainers }) {
  const parts = Math.round(cores * 10);
  const hasDisk = Number(storage) > 0;
  return {
    name,
    characteristics: {
      cpu: `${parts * 100}m`,
      memory: `${Math.round((memory * 1024) / MIB) * MIB}Mi`,
      // Each part may run a workload of its own.
      pods: String(parts),
      ...(hasDisk && { storage: `${storage}Gi` }),
      runtimes: hasContainers ? ["wasm", "oci"] : ["wasm"],
    },
    policies: { partitionable: { min: PART, step: { ...PART, ...(hasDisk && { storage: "1Mi" }) } } },
    price: { amount: String(amount), currency: currency.toUpperCase(), period: "hour" },
  };
}

const number = (name, label, value, min, step) => ({
  name,
  label,
  value,
  min,
  step,
  kind: "number",
  required: true,
  isShort: true,
});

/** `own` are the present offers of this node. */
export const Offer = ({ own }) => html`
  <${Act} label="Offer capacity" verb="Offer" isMain
    text="The offer is available to your domain, and to partners that can use a zone containing this node. The price is for the whole offer; borrowers pay for the share that they reserve."
    fields=${[
      number("cores", "Cores", 1, 0.1, 0.1),
      number("memory", "Memory in GiB", 1, 0.25, 0.25),
      number("storage", "Disk in GiB", 0, 0, 1),
      number("amount", "Price per hour", 0, 0, "any"),
      {
        name: "currency",
        label: "Currency",
        value: own[0]?.price.currency ?? "EUR",
        pattern: "[A-Za-z]{3}",
        required: true,
        isShort: true,
      },
      { name: "name", label: "Name", value: "spare", required: true, isShort: true },
      {
        name: "hasContainers",
        label: "Also run containers (requires Docker or Podman on this node)",
        kind: "check",
        value: own.some((it) => it.characteristics.runtimes?.includes("oci")),
      },
    ]}
    command=${(values) => withText("tombolo flavours offer", JSON.stringify(offer(values)))}
    run=${async (values) => {
      const { warning } = await call("POST", "/v1/flavours", offer(values));
      return warning ? { isDone: true, text: "This node now offers this capacity.", warning } : undefined;
    }} />`;
