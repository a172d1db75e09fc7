// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect, useState } from "preact/hooks";
import { diffDefinitions, type Difference } from "../../cli/definition/diff.ts";
import type { DefinitionFlags } from "../../cli/definition/flags.ts";
import { takenPaths } from "../../model/definition/free_paths.ts";
import { formatSize } from "../../cli/output/units.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { DiskDevice } from "../../model/enums.ts";
import { isKeptNet } from "../../model/definition/kept.ts";
import { SHARED_ROOT } from "../../model/paths.ts";
import { withRemovedSettings } from "../../model/definition/settings.ts";
import { allDisks, vcpus, type Vmdef } from "../../model/vm.ts";
import { inBackground } from "../../std/background.ts";
import type { TaggedVm } from "../actions/definitions.ts";
import { useAnswer, useJson } from "../live/answers.ts";
import { ApiError, ask } from "../live/api.ts";
import { carryOut } from "../live/changes.ts";
import { go, place } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Card, Note } from "../parts/basics.tsx";
import { CommandLine, vmWords } from "../parts/command_line.tsx";
import { explained } from "../parts/form_dialog.tsx";
import { Field, Form } from "../parts/forms.tsx";
import { IsoField } from "../parts/iso_field.tsx";
import { Icon } from "../parts/icon.tsx";
import { tell } from "../parts/overlays.tsx";
import { usePoolChoices } from "../parts/pool_choices.ts";
import { capitalised } from "../parts/states.tsx";
import { networkTitle, networkWord, useNetworks } from "../parts/network_choices.ts";
import {
  type Draft,
  draftOf,
  escaped,
  flagWords,
  newDiskWord,
  nicTitle,
  Objections,
  problemOf,
  sizeWord,
  TYPING_MS,
} from "./form_parts.tsx";
import { type Nic, NicFields, nicOf, nicWord } from "./nic_fields.tsx";

/** Only what the user has changed. So it can be applied to a definition that somebody else has changed. */
interface Changes {
  readonly fields: Readonly<Partial<Record<keyof ReturnType<typeof fieldsOf>, string | undefined>>>;
  /** The new sizes of disks, by their paths. */
  readonly sizes: Readonly<Record<string, string | undefined>>;
  /** The paths of disks, and the MAC addresses of interfaces. */
  readonly removed: readonly string[];
  readonly newDisks: readonly { readonly size: string; readonly pool: string }[];
  readonly newNets: readonly Nic[];
  /** By MAC address. */
  readonly nics: Readonly<Record<string, Partial<Nic>>>;
}

const NO_CHANGES: Changes = { fields: {}, sizes: {}, removed: [], newDisks: [], newNets: [], nics: {} };

function fieldsOf(def: Vmdef) {
  return {
    name: def.name,
    description: def.description ?? "",
    cpus: String(def.cpudef.online ?? vcpus(def.cpudef)),
    memory: formatSize(def.memory.total),
    cdrom: allDisks(def).find(({ device }) => device === DiskDevice.cdrom)?.path ?? "",
  };
}

/**
 * Changes a VM. It tells beforehand what a guest gets at once, and what at its next start. If somebody else
 * changes the VM meanwhile, the user has to see that before saving.
 * @param latest undefined while it is not known
 */
export function EditForm({ vm, latest }: { readonly vm: VmRow; readonly latest: TaggedVm | undefined }) {
  // What the user has seen. It stays while the host does not answer, and with it all that was typed.
  const [seen, setSeen] = useState(latest);
  useLayoutEffect(() => setSeen((seen) => seen ?? latest), [latest]);
  return seen ? <LoadedForm vm={vm} seen={seen} latest={latest ?? seen} accept={setSeen} /> : null;
}

function LoadedForm(
  { vm, seen, latest, accept }: {
    vm: VmRow;
    seen: TaggedVm;
    latest: TaggedVm;
    accept: (vm: TaggedVm) => void;
  },
) {
  const [changes, setChanges] = useState(NO_CHANGES);
  const [sent, setSent] = useState<{ failure?: string; isBusy?: boolean }>({});
  const isOvertaken = latest.tag !== seen.tag && !sent.isBusy;
  useLayoutEffect(() => {
    if (isOvertaken && changes === NO_CHANGES) accept(latest);
  });
  const flags = flagsOf(changes, seen.def);
  const { uuid } = vm;
  const bodyOf = (def: Vmdef) => ({
    vmdef: withRemovedSettings(def, seen.def),
    ...!OFF.includes(vm.runstate) && { apply: "now" },
  });
  const taken = useAnswer(
    changes.newDisks.length > 0 ? [flags, seen.tag] : undefined,
    (signal) =>
      takenPaths(
        seen.def,
        (taken) => draftOf({ ...flags, taken }, seen.def).vmdef ?? seen.def,
        async (def) =>
          (await ask("PUT /vms/{uuid}?dry_run=true", { uuid, body: bodyOf(def), signal }))
            .obstacles,
      ),
    { afterMs: TYPING_MS },
  );
  const draft = draftOf({ ...flags, taken: taken.value }, seen.def);
  const differences = draft.vmdef ? diffDefinitions(seen.def, draft.vmdef) : [];
  const body = draft.vmdef && differences.length > 0 ? bodyOf(draft.vmdef) : undefined;
  const trial = useJson(
    "PUT /vms/{uuid}?dry_run=true",
    isOvertaken || sent.isBusy || taken.isOutdated ? undefined : body && { uuid, body },
    { afterMs: TYPING_MS },
  );
  const save = async () => {
    if (body === undefined) return;
    setSent({ isBusy: true });
    const form = place.value;
    try {
      const { warning } = await carryOut("PUT /vms/{uuid}", {
        uuid,
        body,
        headers: seen.tag ? { "if-match": seen.tag } : {},
      });
      tell(warning ? "info" : "good", `${draft.vmdef?.name} was changed. ${capitalised(warning ?? "")}`);
      if (place.value === form) go(`/ui/vms/${uuid}`);
    } catch (error) {
      if (place.value !== form) return tell("bad", explained(error));
      // The end of the operation makes the screen read the VM again, which brings the other change.
      const isStale = error instanceof ApiError && error.status === 412;
      setSent({
        failure: isStale ? "Nothing was saved, because someone else changed the VM first." : explained(error),
      });
    }
  };
  const change = (more: Partial<Changes>) => {
    setChanges((changes) => ({ ...changes, ...more }));
    setSent(({ isBusy = false }) => ({ isBusy }));
  };
  const canSave = body !== undefined && !isOvertaken && !sent.isBusy && cluster.isLive;
  const verdict = trial.isOutdated ? undefined : trial.value;
  return (
    <Form submit={() => canSave && inBackground(save())} kind="columns form">
      <Fields host={vm.host} def={seen.def} changes={changes} change={change} draft={draft} />
      <Card title="What will happen">
        <div class="stack">
          {isOvertaken && (
            <Note tone="warn">
              <strong>Someone else has changed {seen.def.name} meanwhile:</strong>
              <ul>
                {diffDefinitions(seen.def, latest.def).map((one) => (
                  <li key={one.field}>{differenceText(one)}</li>
                ))}
              </ul>
              <button type="button" onClick={() => [accept(latest), setSent({})]}>
                Add my changes to theirs
              </button>
            </Note>
          )}
          <ul class="steps" aria-live="polite">
            {verdict?.steps?.map(({ what, when, why }) => (
              <li key={what}>
                <p>{capitalised(what)}{why && <span class="hint">{capitalised(why)}</span>}</p>
                <span class={`badge ${when === "now" ? "good" : "warn"}`}>
                  {when === "now" ? "Now" : "At the next start"}
                </span>
              </li>
            ))}
            {!verdict?.steps?.length &&
              differences.map((one) => <li key={one.field}>{differenceText(one)}</li>)}
            {differences.length === 0 && (
              <li class="muted">
                {draft.vmdef ? "No changes yet." : "Some fields are invalid."}
              </li>
            )}
          </ul>
          {draft.issues.filter(({ field }) => !/^--(name|description|cpus|memory|cdrom)$/.test(field))
            .map(({ field, message }) => (
              <Note key={field} tone="bad">{capitalised(field.replace("--", ""))} {message}</Note>
            ))}
          {sent.failure ?? trial.error
            ? <Note tone="bad">{sent.failure ?? trial.error}</Note>
            : <Objections verdict={verdict} />}
          <div class="row">
            <button type="submit" class="primary" disabled={!canSave}>
              {sent.isBusy ? "Saving…" : "Save changes"}
            </button>
            <a class="button" href={`/ui/vms/${uuid}`}>Cancel</a>
          </div>
          {body && <CommandLine words={["vm", "update", ...vmWords([vm]), ...flagWords(flags)]} />}
        </div>
      </Card>
    </Form>
  );
}

function differenceText({ field, before, after }: Difference): string {
  const what = before === ""
    ? `added (${after})`
    : after === ""
    ? `removed (${before})`
    : `${before} → ${after}`;
  return `${capitalised(field)}: ${what}`;
}

function flagsOf({ fields, sizes, removed, newDisks, newNets, nics }: Changes, def: Vmdef): DefinitionFlags {
  const paths = allDisks(def).map(({ path }) => path);
  const resized = paths.flatMap((path) => {
    const size = sizes[path];
    return size === undefined || removed.includes(path) ? [] : `${escaped(path)},size=${sizeWord(size)}`;
  });
  const changed = def.nets.filter(({ mac }) => nics[mac] && !removed.includes(mac)).map((net) => {
    const before = nicOf(net, def.vlanid);
    return `${nicWord({ ...before, ...nics[net.mac] }, before)},mac=${net.mac}`;
  });
  return {
    ...fields,
    memory: fields.memory && sizeWord(fields.memory),
    cdrom: fields.cdrom === "" ? "none" : fields.cdrom,
    disk: [...resized, ...newDisks.map(({ size, pool }) => newDiskWord(size, pool))],
    removeDisk: paths.filter((path) => removed.includes(path)),
    net: [...changed, ...newNets.map((nic) => nicWord(nic, nicOf(undefined, def.vlanid)))],
    removeNet: def.nets.map(({ mac }) => mac).filter((mac) => removed.includes(mac)),
  };
}

function Fields(
  { host, def, changes, change, draft }: {
    readonly host: string;
    readonly def: Vmdef;
    readonly changes: Changes;
    readonly change: (more: Partial<Changes>) => void;
    readonly draft: Draft;
  },
) {
  const { fields, sizes, removed, newDisks, newNets, nics } = changes;
  const pools = usePoolChoices(newDisks.length > 0 ? host : undefined, "empty");
  const networks = (useNetworks(host) ?? []).map((net) => [networkWord(net), networkTitle(net)] as const);
  useLayoutEffect(() => document.querySelector<HTMLElement>("main input")?.focus(), []);
  const tags = def.custom.map(({ name, value }) => `${name}=${value}`);
  const before = fieldsOf(def);
  const field = (key: keyof typeof before) => ({
    value: fields[key] ?? before[key],
    set: (value: string) =>
      change({ fields: { ...fields, [key]: value === before[key] ? undefined : value } }),
    problem: problemOf(draft, `--${key}`),
  });
  const remover = (id: string) => (
    <button
      type="button"
      onClick={() =>
        change({ removed: removed.includes(id) ? removed.filter((one) => one !== id) : [...removed, id] })}
    >
      {removed.includes(id) ? "Keep" : "Remove"}
      <span class="unseen">{id}</span>
    </button>
  );
  const [firstNetwork] = networks;
  return (
    <div class="card fields">
      <Field label="Name" {...field("name")} />
      <Field label="vCPUs" type="number" {...field("cpus")} />
      <Field label="Memory" {...field("memory")} />
      <div class="whole">
        <Field label="Description" rows={3} {...field("description")} />
      </div>
      <fieldset class="whole">
        <legend>Disks</legend>
        {allDisks(def).filter(({ device }) => device !== DiskDevice.cdrom).map(({ path, size }) => (
          <div key={path} class={`device ${removed.includes(path) ? "removed" : ""}`}>
            <Field
              label={`Size of ${path}`}
              value={sizes[path] ?? formatSize(size)}
              set={(text) =>
                change({ sizes: { ...sizes, [path]: text === formatSize(size) ? undefined : text } })}
              hint={removed.includes(path) && "It is detached. Its data stays on the storage."}
            />
            {path !== def.osdisk.path && remover(path)}
          </div>
        ))}
        {newDisks.map(({ size, pool }, at) => (
          <div key={at} class="device">
            <Field
              label="Size of the new disk"
              value={size}
              set={(size) => change({ newDisks: newDisks.with(at, { size, pool }) })}
            />
            {pools.length > 1 && (
              <Field
                label="Pool"
                options={pools}
                value={pool}
                set={(pool) => change({ newDisks: newDisks.with(at, { size, pool }) })}
              />
            )}
            <button type="button" onClick={() => change({ newDisks: newDisks.toSpliced(at, 1) })}>
              Remove
            </button>
          </div>
        ))}
        <button
          type="button"
          onClick={() => change({ newDisks: [...newDisks, { size: "10 GiB", pool: SHARED_ROOT }] })}
        >
          <Icon name="plus" />Add a disk
        </button>
      </fieldset>
      <div class="whole">
        <IsoField label="CD-ROM" {...field("cdrom")} />
      </div>
      <fieldset class="whole">
        <legend>Network</legend>
        {def.nets.map((net) => {
          const { mac } = net,
            nic = { ...nicOf(net, def.vlanid), ...nics[mac] },
            isRemoved = removed.includes(mac);
          const set = (more: Partial<Nic>) => change({ nics: { ...nics, [mac]: { ...nics[mac], ...more } } });
          const options = [...new Map([...networks, [networkWord(net), networkTitle(net)]])];
          const isFixed = isRemoved || isKeptNet(net);
          return (
            <div key={mac} class="nic" role="group" aria-label={mac}>
              <div class={`device ${isRemoved ? "removed" : ""}`}>
                {isFixed
                  ? (
                    <p>
                      {nicTitle(net)} <code>{mac}</code>
                    </p>
                  )
                  : (
                    <Field
                      label={`NIC ${mac}`}
                      options={options}
                      value={nic.net}
                      set={(net) => set({ net, ip: "" })}
                    />
                  )}
                {remover(mac)}
              </div>
              {!isFixed && <NicFields nic={nic} set={set} tags={tags} />}
            </div>
          );
        })}
        {newNets.map((nic, at) => {
          const set = (more: Partial<Nic>) => change({ newNets: newNets.with(at, { ...nic, ...more }) });
          return (
            <div key={at} class="nic">
              <div class="device">
                <Field label="New NIC" options={networks} value={nic.net} set={(net) => set({ net })} />
                <button type="button" onClick={() => change({ newNets: newNets.toSpliced(at, 1) })}>
                  Remove
                </button>
              </div>
              <NicFields nic={nic} set={set} tags={tags} />
            </div>
          );
        })}
        {firstNetwork && (
          <button
            type="button"
            onClick={() =>
              change({ newNets: [...newNets, { ...nicOf(undefined, def.vlanid), net: firstNetwork[0] }] })}
          >
            <Icon name="plus" />Add a NIC
          </button>
        )}
      </fieldset>
    </div>
  );
}
