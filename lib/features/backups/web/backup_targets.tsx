// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Field } from "../../../page/parts/forms.tsx";
import { keepText } from "../../../model/storage/retention.ts";
import { amount, counted } from "../../../cli/output/human.ts";
import type {
  BackupTarget,
  BackupTargetOptionsLogin,
  BackupTargetSettings,
  OffsiteBackup,
} from "../../../model/api.gen.ts";
import { parseUntil } from "../../../model/access/audit.ts";
import { writerOf, writerText } from "../model/offsite_writers.ts";
import { ask } from "../../../page/live/api.ts";
import { call, readTagged } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import { parameter, setParameter } from "../../../page/live/location.ts";
import { cluster } from "../../../page/live/store.ts";
import { Ago } from "../../../page/parts/basics.tsx";
import { flags } from "../../../page/parts/flags.ts";
import { type Plan, showForm } from "../../../page/parts/form_dialog.tsx";
import type { FieldSpec } from "../../../page/parts/form_field.tsx";
import { List, type Offer, take } from "../../../page/parts/list.tsx";
import { dialog } from "../../../page/parts/overlays.tsx";
import { Badge, capitalised } from "../../../page/parts/states.tsx";
import { confirmed, dateText, reveal, twoLines, unlessTaken } from "../../../page/objects/common.tsx";
import { backupPoolChoices, defaultPoolOf } from "../../../page/parts/pool_choices.ts";
import { retentionChange, retentionEffect, retentionFields, retentionValues } from "./retention.ts";
import { changed, countIn, invalid, NAME, parsed } from "../../../page/objects/values.ts";
import { AddressField, type Scheme } from "../../../page/widgets/address.tsx";
import { useAbsence } from "../../../page/live/absences.ts";
import { advised } from "../../../page/parts/advice.tsx";

/** Each listing runs restic against the remote repository. */
const OFFSITE_MS = 3_600_000;

const AS_OF = {
  label: "As of",
  placeholder: "Now",
  hint: "A time in UTC, such as 2027-01-31 14:30. It shows what was deleted since.",
} as const;

export const ADD_TARGET: Offer = {
  label: "Add backup target",
  may: "admin",
  needsSecured: true,
  run: () => edit(),
};

export function BackupTargets(): JSX.Element {
  const { value, error } = useListed("GET /backup-targets", {});
  const opened = value?.items.find(({ name }) => name === parameter("target"));
  return (
    <>
      <List
        title="Off-site targets"
        rows={value?.items}
        error={error}
        name={({ name }) => name}
        empty="No targets yet. A target keeps encrypted copies of backups outside the cluster."
        columns={[
          ["Name", ({ name, url }) => twoLines(name, url)],
          ["Keeps", (target) => target.appendonly ? "Append-only" : capitalised(keepText(target))],
          ["Lock", ({ lockdays, lockeduntil }) =>
            lockdays
              ? twoLines(
                counted(lockdays, "day"),
                lockeduntil ? `Until ${dateText(lockeduntil)}` : "Not confirmed",
              )
              : "None"],
          ["Last check", ({ checked, problem }) =>
            problem
              ? twoLines(<Badge tone="bad" text="Failed" />, advised(problem))
              : checked
              ? <Ago time={checked} />
              : "Never"],
        ]}
        actions={[ADD_TARGET]}
        rowActions={({ name, url }) => [
          {
            label: "Browse",
            may: "admin",
            run: () => setParameter("target", name),
          },
          confirmed("Check", name, {
            call: call("POST /backup-targets/{name}/check", { name }),
            skipsDryRun: true,
            words: ["backup", "target", "check", name],
            effects: [
              "A host checks the repository, and reads back part of its data. Uploads wait meanwhile.",
            ],
            done: `No damage was found in ${name}.`,
          }),
          {
            label: "Edit",
            may: "admin",
            run: () => edit(name),
          },
          { label: "Replace credentials", may: "admin", run: () => replaceLogin(name, url) },
          confirmed("Remove", `target ${name}`, {
            confirmWith: name,
            call: call("DELETE /backup-targets/{name}", { name }),
            words: ["backup", "target", "remove", name],
            effects: ["The repository stays, but can then only be read with your copy of its password."],
            done: `Target ${name} was removed.`,
          }),
        ]}
      />
      {opened && (
        <div key={opened.name} ref={reveal}>
          <OffsiteBackups {...opened} />
        </div>
      )}
    </>
  );
}

/** @throws ApiError for the field */
function asOfIn(values: { readonly asof: string }): number | undefined {
  return parsed(values, "asof", (text) => {
    const time = parseUntil(text, "Z");
    if (text !== "" && time === undefined) throw invalid("asof", "Must be a time such as 2027-01-31 14:30");
    return time;
  });
}

function asOfFlag(asof: number | undefined): readonly string[] {
  return flags({ "as-of": asof === undefined ? undefined : new Date(asof).toISOString().slice(0, 19) });
}

function OffsiteBackups({ name: target, appendonly, url }: BackupTarget): JSX.Element {
  const [time, setTime] = useState("");
  const asof = parseUntil(time.trim(), "Z");
  const absence = useAbsence();
  const { value, error } = useListed(
    "GET /backup-targets/{name}/backups",
    { name: target, query: { asof } },
    OFFSITE_MS,
  );
  return (
    <>
      {url.startsWith("s3:") && <Field {...AS_OF} value={time} set={setTime} />}
      <List
        title={`Backups in ${target}${asof === undefined ? "" : ` as of ${dateText(asof)}`}`}
        rows={value?.items.map((one) => ({ ...one, vmname: cluster.vms.get(one.vm)?.name ?? one.vmname }))
          .toReversed()}
        error={error}
        name={({ vmname, name }) => `${vmname} ${name}`}
        id={({ snapshot }) => snapshot}
        empty="No backups yet. Choose this target in a backup job."
        columns={[
          [
            "VM",
            ({ vm, vmname }) =>
              twoLines(vmname, cluster.vms.has(vm) ? "" : `${absence(vm)}, ${vm.slice(0, 8)}`),
          ],
          ["Taken", ({ taken }) => dateText(taken)],
          ["Size", ({ size }) => amount(size)],
          ["Job", ({ job }) => job],
          ["State", ({ state }) => state ?? ""],
          ["Writer", writerText],
        ]}
        rowActions={(backup) => [
          {
            label: "Fetch",
            may: "admin",
            run: () => fetchBackup(target, backup, asof),
          },
          confirmed("Adopt", `the backups of writer ${writerOf(backup)}`, {
            may: asof === undefined && backup.own === false && "admin",
            confirmWith: writerOf(backup),
            skipsDryRun: true,
            call: call("POST /backup-targets/{name}/adopt", {
              name: target,
              body: { writer: writerOf(backup) },
            }),
            words: ["backup", "target", "adopt", target, ...flags({ writer: writerOf(backup) })],
            effects: [
              `The retention of ${target} then deletes all of this writer's backups as they expire.`,
              "Never adopt those of a cluster that still needs them.",
            ],
            done: "The backups were adopted.",
          }),
          confirmed("Delete", `the backup of ${backup.vmname} from ${dateText(backup.taken)}`, {
            may: asof === undefined && !appendonly && backup.own !== false && "admin",
            confirmWith: backup.vmname,
            skipsDryRun: true,
            call: call("DELETE /backup-targets/{name}/backups", {
              name: target,
              query: { vm: backup.vm, backup: backup.name },
            }),
            words: ["backup", "target", "forget", target, backup.vm, backup.name],
            effects: [`The copy in ${target} is deleted permanently.`],
            done: "The off-site backup was deleted.",
          }),
        ]}
      />
    </>
  );
}

/** @param next goes on with the fetched backup, unless the user has left the screen or opened another form */
export async function fetchBackup(
  target: string,
  { vm, vmname, name, taken, cluster, snapshot }: OffsiteBackup,
  asof: number | undefined,
  next?: () => Promise<void>,
): Promise<void> {
  const options = await backupPoolChoices();
  const { pathname } = location;
  showForm({
    after() {
      if (next && !dialog.value && location.pathname === pathname) take({ label: "", may: true, run: next });
    },
    title: `Fetch the backup of ${vmname} from ${dateText(taken)}`,
    action: "Fetch",
    skipsDryRun: true,
    initial: { pool: defaultPoolOf(options) },
    fields: () => [{ key: "pool", label: "Pool", options }],
    plan: ({ pool }) => ({
      call: call("POST /vms/{uuid}/backups/fetch", {
        uuid: vm,
        body: { target, name, pool, snapshot: cluster ? snapshot : undefined, asof },
      }),
      words: [
        "backup",
        "target",
        "fetch",
        target,
        vm,
        ...flags({ backup: name, pool, writer: cluster && writerOf({ cluster }) || undefined }),
        ...asOfFlag(asof),
      ],
      effects: ["The backup is downloaded and verified. Then you can restore it like any other."],
      done: `The backup of ${vmname} is now among its restore points.`,
    }),
  });
}

const REPOSITORIES: readonly Scheme[] = [
  { prefix: "", title: "Directory", example: "/mnt/offsite" },
  { prefix: "s3:", title: "S3", example: "https://s3.example.org/bucket" },
  { prefix: "sftp:", title: "SFTP", example: "user@host:/path" },
  { prefix: "rest:", title: "restic REST server", example: "https://host/path" },
];

const NO_LOGIN = { url: "", password: "", again: "", user: "", key: "", trust: "", region: "" };

function loginFields(url: string): readonly FieldSpec<typeof NO_LOGIN>[] {
  const scheme = url.trim().split(":")[0], isS3 = scheme === "s3", isHttp = isS3 || scheme === "rest";
  const password = { type: "password", isRequired: true, isHalf: true } as const;
  const fields: readonly (FieldSpec<typeof NO_LOGIN> | false)[] = [
    {
      key: "url",
      label: "Repository",
      isRequired: true,
      widget: (props) => <AddressField {...props} menuLabel="Type" schemes={REPOSITORIES} />,
    },
    isHttp && { key: "user", label: isS3 ? "Access key ID" : "User", isHalf: true },
    isHttp && { key: "key", label: isS3 ? "Secret key" : "Password", type: "password", isHalf: true },
    isHttp && { key: "trust", label: "CA certificate", rows: 2, isAdvanced: true },
    isS3 && { key: "region", label: "Region", isAdvanced: true },
    scheme === "sftp" && { key: "key", label: "Private SSH key", rows: 2 },
    scheme === "sftp" && { key: "trust", label: "Host key", rows: 2, hint: "A line of known_hosts" },
    { key: "password", label: "Encryption password", ...password },
    { key: "again", label: "Repeat the password", ...password },
  ];
  return fields.flatMap((field) => field ? { ...field, issue: `login.${field.key}` } : []);
}

/** @throws ApiError for the field */
function loginIn(
  values: typeof NO_LOGIN,
): { readonly login: BackupTargetOptionsLogin; readonly words: readonly string[] } {
  const { url, password, again } = values;
  if (password !== again) throw invalid("again", "The passwords do not match");
  const [user, key, trust, region] = [values.user, values.key, values.trust, values.region]
    .map((text) => text.trim() || undefined);
  return {
    login: { url, password, user, key, trust, region },
    words: flags({ user, region, "key-file": key && "KEY_FILE", "trust-file": trust && "TRUST_FILE" }),
  };
}

/** The login is one secret, which no client can read. So all of it has to be entered again. */
function replaceLogin(name: string, url: string): void {
  showForm({
    title: `Replace the credentials of target ${name}`,
    action: "Replace",
    skipsDryRun: true,
    initial: { ...NO_LOGIN, url },
    fields: (values) => loginFields(values.url).map((field) => ({ ...field, isAdvanced: false })),
    plan(values) {
      const { login, words } = loginIn(values);
      return {
        call: call("PUT /backup-targets/{name}", { name, body: { login, settings: {} } }),
        words: ["backup", "target", "add", name, login.url, ...words],
        effects: ["They are only stored if they open the same repository. Its settings and backups stay."],
        done: `Target ${name} has new credentials.`,
      };
    },
  });
}

const LOCK = {
  key: "lockdays",
  label: "Object Lock in days",
  placeholder: "None",
  hint: "The bucket needs a default retention of at least as long, in compliance mode.",
} as const;

async function edit(old?: string): Promise<void> {
  const read = old ? await readTagged("GET /objects/backup-targets/{name}", { name: old }) : undefined;
  const target: BackupTargetSettings = read?.value.spec ?? {};
  const before = {
    ...NO_LOGIN,
    ...retentionValues(target),
    name: old ?? "",
    appendonly: !!target.appendonly,
    lockdays: String(target.lockdays || ""),
    asof: "",
  };
  showForm({
    title: old ? `Edit target ${old}` : "Add an off-site target",
    action: old ? "Save" : "Add target",
    skipsDryRun: !old,
    initial: before,
    fields: ({ url }) => [
      ...old ? [] : [{ ...NAME, isHalf: false }, ...loginFields(url)],
      ...retentionFields().map((field) => ({ ...field, isAdvanced: !field.isSmall })),
      { key: "appendonly", label: "Append-only: never delete or prune there" },
      ...String(read?.value.spec?.url ?? url).trim().startsWith("s3:")
        ? [LOCK, ...old ? [] : [{ ...AS_OF, key: "asof", isAdvanced: true } as const]]
        : [],
    ],
    plan(v): Plan {
      const edits = changed(before, v), shared = retentionChange(edits), { appendonly } = edits;
      const lockdays = countIn(edits, "lockdays", 0);
      const { name, url } = v, settings = { ...shared.body, appendonly, lockdays };
      const words = [
        ...shared.words,
        ...flags({ "append-only": appendonly, "no-append-only": appendonly === false }),
        ...flags({ lock: lockdays === undefined ? undefined : `${lockdays}d` }),
      ];
      const kept = !v.appendonly && retentionEffect(v) || "All backups are kept.",
        done = `Target ${name} was saved.`;
      if (old) {
        const change = call("PUT /backup-targets/{name}/settings", { name, body: settings }, read?.etag);
        return { call: change, words: ["backup", "target", "set", name, ...words], effects: [kept], done };
      }
      const { login, words: loginWords } = loginIn(v);
      const asof = asOfIn(v);
      const add = call("PUT /backup-targets/{name}", {
        name,
        body: { login, settings, asof },
      });
      return {
        call: unlessTaken(add, name, async () => (await ask("GET /backup-targets")).items),
        words: ["backup", "target", "add", name, url, ...loginWords, ...asOfFlag(asof), ...words],
        effects: [
          "The restic repository is opened or created.",
          kept,
          "Keep the password outside the cluster: nothing can be restored without it.",
        ],
        done,
      };
    },
  });
}
