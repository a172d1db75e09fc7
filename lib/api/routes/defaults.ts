// SPDX-License-Identifier: GPL-2.0-or-later
import { invalidRequest } from "../../http/body.ts";
import { respondEmpty, respondJson } from "../../http/respond.ts";
import { catalogueProblem, type Defaults, PRESET_FLAGS } from "../../model/defaults.ts";
import { DRY_RUN } from "../../model/dry_run.ts";
import type { FieldIssue } from "../../model/error.ts";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { LABEL, LABEL_RULE } from "../../model/placement_rules.ts";
import { Issues, pathProblem } from "../../model/rules.ts";
import { ALWAYS_RESPONSIVE, type Responsive } from "../../posix/files.ts";
import type { DefaultsRecord } from "../../registry/defaults.ts";
import { text } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { onStorage } from "../pipeline/on_storage.ts";

/** What the API does with the presets and the catalogue. */
export type DefaultsUseCases = Pick<
  DefaultsRecord,
  "read" | "setPreset" | "deletePreset" | "setCatalogue" | "offer" | "withdraw"
>;

/** Characters of a preset as JSON, and of a URL. */
const TEXT_MAX = 2_048;
const OFFER_MAX = 256;

const Flags = z.record(z.string(), z.array(z.string())).openapi({
  description: "The values of flags of virtx vm create, by their names without dashes",
});

const DefaultsSchema = z.object({
  presets: z.array(z.object({ name: text("Its name"), flags: Flags })),
  catalogue: text("The URL of a catalogue of images in simplestreams form, or empty"),
  offers: z.array(text("Files that scoped tokens may read, see OfferAdd")).optional(),
}).openapi("Defaults") satisfies z.ZodType<Defaults>;

/** Operations on what clients use for new VMs. Any host answers from the shared storage. */
export function addDefaultsOperations(
  endpoints: Endpoints,
  o: { readonly defaults: DefaultsUseCases; readonly storage?: Responsive | undefined },
): void {
  const { defaults, storage = ALWAYS_RESPONSIVE } = o;
  const failures = ["conflict", "storage", "unavailable", "timeout"] as const;
  const changing = {
    access: "admin",
    tag: "Images",
    answers: { 204: { description: "Done" } },
    failures,
  } as const;
  const change = (what: string, task: () => Promise<void>) =>
    onStorage(storage, what, task).then(() => respondEmpty(204));

  endpoints.add({
    id: "DefaultsGet",
    access: "viewer",
    method: "get",
    path: "/defaults",
    tag: "Images",
    summary: "Get the presets for new VMs, and the catalogue of images",
    answers: { 200: { description: "What administrators have set", schema: DefaultsSchema } },
    isFiltered: true,
    failures,
  }, async () => respondJson(200, await onStorage(storage, "read the defaults", () => defaults.read())));

  endpoints.add({
    ...changing,
    id: "PresetSet",
    method: "put",
    path: "/defaults/presets/{name}",
    summary: "Make or replace a preset",
    description: "Clients apply it. It allows nobody anything, and VMs that exist do not change.",
    body: {
      schema: z.strictObject({ flags: Flags }).openapi("PresetOptions"),
      rules: checkPreset,
      example: { flags: { cpus: ["2"], memory: ["4GiB"] } },
    },
    dryRun: ({ name, body: { flags } }) => defaults.setPreset({ name: presetName(name), flags }, DRY_RUN),
  }, ({ name, body: { flags } }) => {
    const preset = { name: presetName(name), flags };
    return change("set a preset", () => defaults.setPreset(preset));
  });

  endpoints.add({
    ...changing,
    id: "PresetDelete",
    method: "delete",
    path: "/defaults/presets/{name}",
    summary: "Delete a preset",
    failures: ["not_found", ...failures],
    dryRun: ({ name }) => defaults.deletePreset(name, DRY_RUN),
  }, ({ name }) => change("delete a preset", () => defaults.deletePreset(name)));

  endpoints.add({
    ...changing,
    id: "CatalogueSet",
    method: "put",
    path: "/defaults/catalogue",
    summary: "Name the catalogue of images",
    description: "Clients read it, and pass the URL and the checksum of an image to ImageAdd.",
    body: {
      schema: z.strictObject({ url: text("Where streams/v1/index.json is below; empty: none").max(TEXT_MAX) })
        .openapi("CatalogueOptions"),
      rules: ({ url }) =>
        [url && catalogueProblem(url) || []].flat().map((message) => ({ field: "url", message })),
      example: { url: "https://cloud-images.ubuntu.com/releases" },
    },
    target: ({ body }) => body.url,
    dryRun: ({ body }) => defaults.setCatalogue(body.url, DRY_RUN),
  }, ({ body }) => change("name the catalogue", () => defaults.setCatalogue(body.url)));

  const offering = { ...changing, tag: "Storage", path: "/defaults/offers/{name}" } as const;
  endpoints.add({
    ...offering,
    id: "OfferAdd",
    method: "put",
    summary: "Offer files to scoped tokens",
    description: "The name is a path below /vms/ds, in which * stands for anything, including /. " +
      "Scoped tokens may attach these files as CDs or read-only disks.",
    dryRun: ({ name }) => defaults.offer(offerIn(name), DRY_RUN),
  }, ({ name }) => change("offer files", () => defaults.offer(offerIn(name))));

  endpoints.add({
    ...offering,
    id: "OfferDelete",
    method: "delete",
    summary: "Withdraw an offer",
    description: "VMs that have these files keep them.",
    failures: ["not_found", ...failures],
    dryRun: ({ name }) => defaults.withdraw(name, DRY_RUN),
  }, ({ name }) => change("withdraw an offer", () => defaults.withdraw(name)));
}

/** @throws VirtxError invalid */
function offerIn(name: string): string {
  const message = isBelow(name, IMAGES_ROOT) && name.length <= OFFER_MAX
    ? pathProblem(name)
    : `must be a path below ${IMAGES_ROOT} of at most ${OFFER_MAX} characters`;
  if (message === undefined) return name;
  throw invalidRequest([{ field: "name", message }]);
}

/** @throws VirtxError invalid */
function presetName(name: string): string {
  if (LABEL.test(name)) return name;
  throw invalidRequest([{ field: "name", message: LABEL_RULE }]);
}

function checkPreset({ flags }: { readonly flags: object }): readonly FieldIssue[] {
  const issues = new Issues();
  const isKnown = Object.keys(flags).every((flag) => PRESET_FLAGS.includes(flag));
  issues.check(isKnown, "flags", `must be among ${PRESET_FLAGS.join(", ")}`);
  issues.check(JSON.stringify(flags).length <= TEXT_MAX, "flags", `must have at most ${TEXT_MAX} characters`);
  return issues.found;
}
