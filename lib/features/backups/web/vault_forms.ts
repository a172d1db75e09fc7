// SPDX-License-Identifier: GPL-2.0-or-later
import { selectorText } from "../../../cli/changes/stored_selector.ts";
import { parseDuration } from "../../../cli/output/units.ts";
import type { VaultUpdateOptions } from "../../../model/api.gen.ts";
import { call, readObject } from "../../../page/live/calls.ts";
import { cluster } from "../../../page/live/store.ts";
import { showSecret } from "../../../page/objects/common.tsx";
import { backupPoolChoices, defaultPoolOf } from "../../../page/parts/pool_choices.ts";
import { changed, invalid, NAME, orNone, parsed, sizeFlag, sizeIn } from "../../../page/objects/values.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { FieldSpec } from "../../../page/parts/form_field.tsx";
import type { Offer } from "../../../page/parts/list.tsx";
import { linesOf } from "../../../page/parts/tags.tsx";
import { DurationField, SizeField } from "../../../page/widgets/units.tsx";
import { addCommand, vaultSelector } from "../client/vault_texts.ts";
import { INVITATION_PREFIX, SOURCE_DEFAULTS } from "../model/vault.ts";
import { retentionChange, retentionEffect, retentionFields, retentionValues } from "./retention.ts";

export const INVITE_VAULT: Offer = { label: "Invite a vault", may: "admin", needsSecured: true, run: invite };
export const ADD_SOURCE: Offer = {
  label: "Become a vault",
  may: "admin",
  needsSecured: true,
  run: addSource,
};

const INTERVALS = [
  ["every", "Pull every"],
  ["expect", "Alert after a silence of"],
  ["test", "Boot each VM every"],
] as const;

type Texts =
  & ReturnType<typeof retentionValues>
  & Record<"selector" | "exclude" | "quota" | (typeof INTERVALS)[number][0], string>
  & {
    compress: boolean;
  };

function invite(): void {
  showForm({
    title: "Invite a vault",
    action: "Invite",
    initial: { name: "", address: "" },
    fields: () => [
      { ...NAME, isHalf: false, hint: "What this cluster calls the vault" },
      {
        key: "address",
        label: "Address of this cluster",
        placeholder: "As its hosts use it",
        isAdvanced: true,
      },
    ],
    plan: ({ name, address }) => ({
      call: call("POST /vaults/{name}/invitation", { name, body: { address: address || undefined } }),
      words: ["vault", "invite", name, ...flags({ address })],
      effects: [
        "You get a command for the vault, which works once and for an hour.",
        "The vault can then read all backups, and nothing else. This cluster gets no access to it.",
      ],
      done: "",
    }),
    after({ result: { token, address } }) {
      const [own] = cluster.hosts.values();
      const advice = "On the vault, paste it under Hosts, Add a server, Become a vault. Or run it there.";
      showSecret("Invitation", addCommand(own?.name, token, address), advice);
    },
  });
}

async function addSource(): Promise<void> {
  const options = await backupPoolChoices();
  const before = { ...textsOf(SOURCE_DEFAULTS), token: "", name: "", pool: defaultPoolOf(options) };
  showForm({
    title: "Become the vault of a cluster",
    action: "Add source",
    initial: before,
    fields: () => [
      {
        key: "token",
        label: "Invitation",
        rows: 3,
        isRequired: true,
        hint: "The command that the source has shown",
      },
      { ...NAME, hint: "What this server calls the source" },
      { key: "pool", label: "Pool", isHalf: true, options },
      ...settingsFields("80 % of the free space"),
    ],
    plan(values) {
      const { name, pool } = values;
      const [, token, address] = new RegExp(`(${INVITATION_PREFIX}\\S+)\\s+(\\S+)`).exec(values.token) ?? [];
      if (!token || !address) throw invalid("token", "It must have a token and an address");
      // The default retention only applies if no other is given.
      const { body, words } = settingsChange({ ...changed(before, values), daily: values.daily });
      return {
        call: call("POST /vaults/{name}", { name, body: { ...body, token, address, pool } }),
        words: ["vault", "add", name, "TOKEN", address, ...flags({ pool }), ...words],
        effects: [
          `This server pulls ${
            body.selector || body.exclude ? "the backups of these VMs" : "all backups of that cluster"
          } from now on.`,
          retentionEffect(values),
        ],
        done: `Source ${name} was added.`,
      };
    },
  });
}

export async function editSource(name: string): Promise<void> {
  const { spec, etag } = await readObject<{ readonly source: VaultUpdateOptions }>(
    "GET /objects/vaults/{name}",
    name,
  );
  const before = { ...textsOf(spec.source), address: spec.source.address ?? "" };
  showForm({
    title: `Edit source ${name}`,
    action: "Save",
    initial: before,
    fields: () => [{ key: "address", label: "Its address", isRequired: true }, ...settingsFields("None")],
    plan(values) {
      const edits = changed(before, values);
      const { body, words } = settingsChange(edits);
      return {
        call: call("PUT /vaults/{name}", { name, body: { ...body, address: edits.address } }, etag),
        words: ["vault", "update", name, ...words, ...flags({ address: edits.address })],
        effects: [retentionEffect(values) || "All backups are kept."],
        done: `Source ${name} was saved.`,
      };
    },
  });
}

function textsOf(settings: VaultUpdateOptions): Texts {
  const { quota, every, expect, test } = settings;
  const texts = { every: intervalText(every), expect: intervalText(expect), test: intervalText(test) };
  return {
    ...retentionValues(settings),
    ...texts,
    selector: selectorText(settings.selector ?? {}).replace(/^all$/, ""),
    exclude: (settings.exclude ?? []).join("\n"),
    quota: sizeFlag(quota || undefined),
    compress: !!settings.compress,
  };
}

function intervalText(seconds: number = 0): string {
  const [size, unit] =
    ([[86_400, "d"], [3_600, "h"], [60, "m"]] as const).find(([size]) => seconds % size === 0) ?? [1, "s"];
  return seconds === 0 ? "" : `${seconds / size}${unit}`;
}

function settingsFields(noQuota: string): readonly FieldSpec<Texts>[] {
  return [
    { key: "selector", label: "VMs", placeholder: "All", isHalf: true, hint: "Such as env=prod or name=web" },
    {
      key: "exclude",
      label: "Excluded VMs",
      placeholder: "None",
      isHalf: true,
      rows: 2,
      hint: "One name or UUID on each line",
    },
    ...retentionFields().map((field) => ({ ...field, isAdvanced: !field.isSmall })),
    { key: "quota", label: "Quota", placeholder: noQuota, isHalf: true, widget: SizeField },
    ...INTERVALS.map(([key, label]) => ({
      key,
      label,
      placeholder: "Never",
      isHalf: true,
      isAdvanced: key !== "every",
      widget: DurationField,
    })),
    { key: "compress", label: "Compress its backups", isAdvanced: true },
  ];
}

function settingsChange(
  edits: Partial<Texts>,
): { readonly body: VaultUpdateOptions; readonly words: readonly string[] } {
  const shared = retentionChange(edits);
  const { compress } = edits;
  const quota = sizeIn(edits, "quota", 0);
  const [every, expect, test] = INTERVALS.map(([key]) =>
    parsed(edits, key, (text) => text === "" ? 0 : Math.ceil(parseDuration(text, "") / 1_000))
  );
  const intervals = Object.fromEntries(INTERVALS.map(([key]) => [key, orNone(edits[key])]));
  const selector = parsed(edits, "selector", (text) => vaultSelector(text || "all", "The selector"));
  const exclude = parsed(edits, "exclude", linesOf);
  return {
    body: { ...shared.body, selector, exclude, quota, every, expect, test, compress },
    words: [
      ...flags({
        selector: selector && selectorText(selector),
        exclude: exclude?.length === 0 ? "none" : exclude,
      }),
      ...shared.words,
      ...flags({ quota: sizeFlag(quota), ...intervals, compress, "no-compress": compress === false }),
    ],
  };
}
