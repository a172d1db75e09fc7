// SPDX-License-Identifier: GPL-2.0-or-later
/** Runs effect_lines.txt, and notes each call's exit code, output shape and effects. */
import { until } from "../../../scripts/lab/until.ts";
import { CliHost } from "../../lab/support/cli_host.ts";
import { LabCluster } from "../../lab/support/lab_cluster.ts";
import { TestLab } from "../../lab/support/test_lab.ts";
import { EffectObserver, type Effects } from "./effects.ts";
import { upgraded } from "./accepted_differences.ts";
import type { Call } from "./effect_comparison.ts";
import { shapeOf } from "./shape.ts";

const HELPERS = `
SMALL='--memory 64MiB --cpu-model maximum --host virt1'
create() { virtx vm create $SMALL --name "$@"; }
uuid() { virtx vm get "$1" -o 'template={uuid}'; }
top() { virsh -q domblklist "$(uuid "$1")" | grep -o '/vms/.*' | head -1; }
as_team() { HOME=$PWD/h virtx --server virt1 "$@"; }
# The last argument is the path. The exit code is the HTTP status less 300, or 0 for a success.
request() {
  local status=$(curl -sk -o answer -w '%{http_code}' -H Content-Type:application/json "\${@:2:$#-2}" "$1\${!#}")
  cat answer; return $((status / 100 == 2 ? 0 : status - 300))
}
api() { request http://localhost --unix-socket /run/virtxd/virtxd.sock "$@"; }
team_api() { request https://virt1:8080 --oauth2-bearer "$(cat tok)" "$@"; }
fingerprint() { api /cluster/authority | openssl x509 -noout -fingerprint -sha256 | cut -d= -f2; }
new_vm() {
  local disk='{path: "/vms/ds/d-n.qcow2", device: 0, bus: 0, man: 1, prov: 1, size: 1}'
  api /vms/$(uuid dvmx) | jq -c "{host: \\"\\", vmdef: (.def | .name = \\"dn\\" | .osdisk = $disk | $1)}" >"$2"
}
# Takes the end of the name, and XML for <os>, the disk's target, <devices> and <domain>.
define_foreign() {
  qemu-img create -q -f qcow2 /vms/ds/f-$1.qcow2 4M
  echo "<domain type='qemu' xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'><name>f$1</name>
    <memory unit='KiB'>66000</memory><os><type arch='x86_64' machine='pc'>hvm</type>$2</os><cpu mode='maximum'/>
    <devices><disk type='file'><driver name='qemu' type='qcow2' cache='none'/><source file='/vms/ds/f-$1.qcow2'/>
    <target dev='$3'/></disk>$4</devices>$5</domain>" | virsh -q define /dev/stdin
  timeout 60 sh -c "until virtx vm get f$1 >/dev/null 2>&1; do sleep 1; done"
}
`;

/** Calls that return while their work goes on, and how long that gets. */
const RETURNS_EARLY = /^api .*(-d|-X) |--live\b|import run/;
const SETTLE_TIMEOUT_MS = 60_000;

export function effectLines(): readonly string[] {
  const text = Deno.readTextFileSync(new URL("effect_lines.txt", import.meta.url));
  return text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
}

/** Runs lines on a new lab. @param executable that of a release, instead of the built one */
export async function runCalls(lines: readonly string[], executable?: string): Promise<readonly Call[]> {
  await using lab = await TestLab.up({ hosts: 2, certified: true });
  // Without samples, whose fields come and go with the time of a call.
  const args = ["--sample-interval", "1h"];
  await using cluster = await LabCluster.start(lab, { args, ...executable !== undefined && { executable } });
  const desk = await CliHost.set(cluster);
  const observer = new EffectObserver(desk);
  const calls: Call[] = [];
  let before: Effects = {};
  for (const line of lines) {
    const { code, stdout } = await desk.sh(HELPERS + (executable ? line : upgraded(line)));
    if (RETURNS_EARLY.test(line)) await untilIdle(desk);
    await cluster.agreed();
    const after = await observer.observe();
    const subjects = Object.keys({ ...before, ...after }).filter((subject) =>
      before[subject] !== after[subject]
    );
    const changes = Object.fromEntries(subjects.sort().map((subject) => [subject, after[subject] ?? null]));
    calls.push({ line, code, shape: shapeOf(stdout), changes });
    before = after;
  }
  return calls;
}

async function untilIdle(desk: CliHost): Promise<void> {
  const isIdle = async (): Promise<true | undefined> => {
    const { stdout } = await desk.sh(
      `virtx operation list -o 'template={state}'; ls /vms/ds/.virtxd/streams`,
    );
    return stdout.split("\n").every((state) => /^(completed|failed|cancelled|)$/.test(state)) ||
      undefined;
  };
  await until("the operations to end", isIdle, SETTLE_TIMEOUT_MS);
}
