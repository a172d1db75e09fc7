// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect, useState } from "preact/hooks";
import { diffDefinitions } from "../../cli/definition/diff.ts";
import type { DefinitionFlags } from "../../cli/definition/flags.ts";
import { withFreeNumbers } from "../../cli/definition/free_paths.ts";
import { similarDefinition, unrepeatableDevices } from "../../cli/definition/similar.ts";
import { amount } from "../../cli/output/human.ts";
import { formatSize } from "../../cli/output/units.ts";
import { Firmware } from "../../model/enums.ts";
import { type Image, IMAGE_FIELD } from "../../model/storage/image.ts";
import { vcpus, type Vmdef } from "../../model/vm.ts";
import { inBackground } from "../../std/background.ts";
import { ACTIONS } from "../actions/actions.tsx";
import { useAnswer, useJson } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import { carryOut, until } from "../live/changes.ts";
import { go, parameter, place } from "../live/location.ts";
import { cluster } from "../live/store.ts";
import { Card, Empty, Heading, Note } from "../parts/basics.tsx";
import { CommandLine } from "../parts/command_line.tsx";
import { Check, Field, Form } from "../parts/forms.tsx";
import { IsoField } from "../parts/iso_field.tsx";
import { tell } from "../parts/overlays.tsx";
import { capitalised } from "../parts/states.tsx";
import { activityOf } from "../parts/vm_state.tsx";
import {
  drafted,
  draftOf,
  failureText,
  flagWords,
  type Network,
  networkTitle,
  networkWord,
  Objections,
  problemOf,
  sizeWord,
  TYPING_MS,
  useNetworks,
} from "./form_parts.tsx";

/** The choices of a system beside images, whose names have no spaces. */
const FROM_CD = " cd", EMPTY = "";

/** The fields of the form. */
interface Values {
  readonly name: string;
  readonly system: string;
  readonly cdrom: string;
  readonly cpus: string;
  readonly memory: string;
  readonly disk: string;
  readonly net: string;
  readonly host: string;
  readonly firmware: string;
  readonly user: string;
  readonly key: string;
}

/** The form for a new VM. With `?like=` it begins with the values of another one. */
export function NewVmScreen() {
  const images = useJson("GET /images", {});
  const like = useJson(
    "GET /vms/{uuid}",
    cluster.vms.has(parameter("like")) ? { uuid: parameter("like") } : undefined,
  );
  return (
    <>
      <Heading title="New VM" above={<a href="/ui/vms">Virtual machines</a>} />
      {(images.error ?? like.error) && <Note tone="warn">{images.error ?? like.error}</Note>}
      {cluster.may("operator")
        ? (
          <NewVmForm
            images={images.value?.items.filter(({ size, vmdef, iso }) => size > 0 && !vmdef && !iso) ?? []}
            isLoaded={images.isOutdated === false && !like.isOutdated}
            like={like.value?.def}
          />
        )
        : <Empty icon="vm" title="Creating a VM needs the operator role" />}
    </>
  );
}

function NewVmForm(
  { images, like, isLoaded }: {
    images: readonly Image[];
    /** Whether the defaults are known. No VM is made of others than the user sees. */
    isLoaded: boolean;
    like: Vmdef | undefined;
  },
) {
  const [typed, setTyped] = useState<Partial<Values>>({});
  const [start, setStart] = useState(true);
  const [sent, setSent] = useState<{ vm?: string; failure?: string; isBusy?: boolean }>();
  useLayoutEffect(() => document.querySelector<HTMLElement>("main input")?.focus(), []);
  const hosts = cluster.hostsByName.filter(({ uuid }) => cluster.answers(uuid));
  const networks = useNetworks(typed.host || hosts[0]?.uuid);
  const values = { ...defaultsOf(images, networks ?? [], like), ...typed };
  const flags = flagsOf(values, images);
  // Disks are named after the VM, so without a name they would seem to be at fault.
  const draft = draftOf({ ...flags, name: flags.name || "unnamed" });
  const shown = draft.vmdef;
  const whole = like && shown ? drafted(() => similarDefinition(like, shown)) : draft;
  const inherited = shown && whole.vmdef
    ? diffDefinitions(shown, whole.vmdef).filter(({ after }) => after)
    : [];
  const leftOut = like ? unrepeatableDevices(like) : [];
  const vmdef = flags.name ? whole.vmdef : undefined;
  const advice = useAnswer(
    vmdef && !sent?.isBusy ? [vmdef, values.host] : undefined,
    async (signal) => vmdef && await advise(vmdef, values.host, signal),
    { afterMs: TYPING_MS },
  );
  const create = async (vmdef: Vmdef) => {
    setSent({ isBusy: true });
    const form = place.value;
    try {
      const { verdict, vmdef: advised } = advice.value && !advice.isOutdated
        ? advice.value
        : await advise(vmdef, values.host);
      const { vm: uuid, warning } = await carryOut("POST /vms", {
        body: { vmdef: advised, host: verdict.host },
        begun: ({ vm }) => {
          cluster.otherNames.set(vm, vmdef.name);
          setSent({ vm, isBusy: true });
        },
      });
      const vm = await until(() => cluster.vms.get(uuid));
      tell(warning ? "warn" : "good", `${vm.name} was created on ${verdict.name}. ${warning ?? ""}`);
      if (place.value === form) go(`/ui/vms/${uuid}`);
      if (start) ACTIONS.start.run([vm]);
    } catch (error) {
      if (place.value === form) setSent({ failure: failureText(error) });
      else tell("bad", failureText(error));
    }
  };
  const submit = () => vmdef ? inBackground(create(vmdef)) : setSent({});
  const field = (key: keyof Values, flag = `--${key}`) => ({
    value: values[key],
    set: (value: string) => {
      setTyped((typed) => ({ ...typed, [key]: value }));
      setSent((sent) => sent?.failure ? {} : sent);
    },
    // A field that the user has not reached yet is no mistake.
    problem: values[key].trim() !== ""
      ? problemOf(draft, flag)
      : sent && (key === "name" || problemOf(draft, flag)) && "Fill this in",
  });
  const { ranking = [], verdict } = advice.value ?? {};
  const hostTitle = (uuid: string, name: string) => {
    const { fits = true, obstacles = [] } = ranking.find(({ host }) => host === uuid) ?? {};
    return fits ? name : `${name} (${obstacles[0]?.message})`;
  };
  const nets = new Map(
    [...networks ?? [], ...like?.nets ?? []].map((net) => [networkWord(net), networkTitle(net)]),
  );
  if (values.net !== "" && !nets.has(values.net)) nets.set(values.net, values.net); // of another host
  const isImage = flags.image !== undefined;
  return (
    <Form submit={submit} kind="columns form">
      <div class="card fields">
        <div class="whole">
          <Field label="Name" placeholder="web1" {...field("name")} />
        </div>
        <div class="whole">
          <Field
            label="Source"
            options={[
              ...images.map(({ name, size, owner }) =>
                [name, `Image ${name}${owner ? ` by ${owner}` : ""} (${amount(size)})`] as const
              ),
              [FROM_CD, "Install from an ISO file"],
              [EMPTY, isLoaded ? "None: an empty disk" : "Looking for images…"],
            ]}
            hint={isLoaded && images.length === 0 && (
              <>
                Images that <code>virtx image add</code> has fetched appear here.
              </>
            )}
            {...field("system")}
          />
        </div>
        {values.system === FROM_CD && (
          <div class="whole">
            <IsoField
              label="ISO file"
              placeholder="/vms/ds/debian.iso"
              hint="An ISO image, or a path on the shared storage."
              {...field("cdrom")}
            />
          </div>
        )}
        <Field label="vCPUs" type="number" {...field("cpus")} />
        <Field label="Memory" {...field("memory")} />
        <Field label="Disk" {...field("disk")} />
        <div class="half">
          <Field label="Network" options={[...nets, ["", "None"]]} {...field("net")} />
        </div>
        <div class="half">
          <Field
            label="Host"
            options={[
              ["", "The best one"],
              ...hosts.map(({ uuid, name }) => [uuid, hostTitle(uuid, name)] as const),
            ]}
            {...field("host")}
          />
        </div>
        <details class="whole">
          <summary>{isImage ? "Firmware and login" : "Firmware"}</summary>
          <Field label="Firmware" options={[["bios", "BIOS"], ["uefi", "UEFI"]]} {...field("firmware")} />
          {isImage && (
            <Field label="User" hint="cloud-init in the image creates this account." {...field("user")} />
          )}
          {isImage && (
            <Field
              label="Public SSH key"
              rows={2}
              placeholder="ssh-ed25519 AAAA…"
              {...field("key", "--ssh-key")}
            />
          )}
        </details>
      </div>
      <Card title="What will happen">
        <div class="stack">
          <p role="status">
            {sent?.isBusy
              ? <span class="activity">{activityOf(sent.vm ?? "") ?? "Waiting"}</span>
              : !vmdef
              ? (
                <span class="muted">
                  {values.name === "" ? "Give the VM a name." : "Some fields need a correction."}
                </span>
              )
              : verdict && !advice.isOutdated
              ? (
                <>
                  <strong>{vmdef.name}</strong> {verdict.fits ? "will" : "cannot"} be created on{" "}
                  <strong>{verdict.name}</strong>.
                </>
              )
              : !advice.error && <span class="muted">Asking the hosts…</span>}
          </p>
          {sent?.failure ?? advice.error
            ? <Note tone="bad">{sent?.failure ?? advice.error}</Note>
            : <Objections verdict={verdict} />}
          {whole !== draft &&
            whole.issues.map(({ field, message }) => (
              <Note key={field} tone="bad">{capitalised(field.replace("--", ""))} {message}</Note>
            ))}
          {leftOut.length > 0 && <Note tone="warn">Cannot be copied: {leftOut.join(", ")}</Note>}
          {inherited.length > 0 && (
            <>
              <p>Also taken from {like?.name}, without the data on its disks:</p>
              <ul class="steps">
                {inherited.map(({ field, after }, at) => <li key={at}>{capitalised(field)}: {after}</li>)}
              </ul>
            </>
          )}
          <Check value={start} set={setStart}>Start it afterwards</Check>
          <div class="row">
            <button
              type="submit"
              class="primary"
              disabled={sent?.isBusy || !cluster.isLive || !isLoaded || !networks}
            >
              Create VM
            </button>
            <a class="button" href="/ui/vms">Cancel</a>
          </div>
          {vmdef && (
            <CommandLine
              {...inherited.length > 0 && { input: JSON.stringify(vmdef, null, 1).replace(/\n */g, " ") }}
              words={[
                ...["vm", "create"],
                ...inherited.length > 0 ? ["-f", "-"] : [
                  ...flagWords(flags),
                  ...values.user && isImage ? ["--user", values.user] : [],
                  ...values.key && isImage ? ["--ssh-key", "KEY-FILE"] : [],
                ],
                ...values.host ? ["--host", cluster.hostName(values.host)] : [],
                ...start ? ["--start"] : [],
              ]}
            />
          )}
        </div>
      </Card>
    </Form>
  );
}

function defaultsOf(images: readonly Image[], networks: readonly Network[], like: Vmdef | undefined): Values {
  const wanted = like?.custom.find(({ name }) => name === IMAGE_FIELD)?.value;
  const image = like ? images.find(({ name }) => name === wanted) : images.find(({ owner }) => !owner);
  const net = like ? like.nets[0] : networks[0];
  return {
    name: "",
    system: image?.name ?? EMPTY,
    cdrom: "",
    cpus: String(like ? like.cpudef.online ?? vcpus(like.cpudef) : 1),
    memory: formatSize(like?.memory.total ?? 1024),
    disk: formatSize(like?.osdisk.size || Math.max(10 * 1024, image?.size ?? 0)),
    net: net ? networkWord(net) : "",
    host: "",
    firmware: like?.firmware === Firmware.uefi ? "uefi" : "bios",
    user: like?.cloud_init?.user ?? "",
    key: like?.cloud_init?.ssh_keys?.join("\n") ?? "",
  };
}

function flagsOf(values: Values, images: readonly Image[]): DefinitionFlags {
  const image = images.find(({ name }) => name === values.system)?.name;
  return {
    name: values.name.trim(),
    cpus: values.cpus,
    memory: sizeWord(values.memory),
    image,
    disk: [`size=${sizeWord(values.disk)}`],
    cdrom: values.system === FROM_CD ? values.cdrom.trim() || "?" : undefined,
    net: values.net === "" ? [] : [values.net],
    firmware: values.firmware === "bios" ? undefined : values.firmware,
    cloudInit: image === undefined
      ? undefined
      : { user: values.user, ssh_keys: values.key.split("\n").map((key) => key.trim()).filter(Boolean) },
    imageSizes: new Map(images.map(({ name, size }) => [name, size])),
  };
}

/** Ranks the hosts, and asks the chosen or the best one whether it could create the VM. */
async function advise(vmdef: Vmdef, chosen: string, signal = new AbortController().signal) {
  // Users whose token is for certain hosts get no ranking.
  const { items: ranking } = await ask("POST /placement/ranking", { body: { vmdef }, signal })
    .catch(() => ({ items: [] }));
  const host = chosen ||
    (ranking[0]?.host ?? cluster.hostsByName.find(({ uuid }) => cluster.answers(uuid))?.uuid);
  const check = (vmdef: Vmdef) => ask("POST /vms?dry_run=true", { body: { vmdef, host }, signal });
  const verdict = await check(vmdef);
  if (verdict.fits) return { ranking, verdict, vmdef };
  const free = await withFreeNumbers(vmdef, [], async (def) => (await check(def)).obstacles);
  return { ranking, verdict: await check(free), vmdef: free };
}
