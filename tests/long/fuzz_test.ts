// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { fuzzApi } from "../support/api_fuzz.ts";
import type { DrawnRequest } from "../support/openapi_arbitrary.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { LabDaemon } from "../lab/support/lab_daemon.ts";
import { until } from "../../scripts/lab/until.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { walkLength } from "../support/walk_length.ts";

const LARGEST_DISK_MIB = 4;
const MOST_BOOTS = 6;
/** With fewer than 2,000, chance may miss a status that the test expects. */
const REQUESTS = walkLength("VIRTX_TEST_REQUESTS", { short: 2_000, long: 5_000 });

/**
 * What a creation needs to succeed, which chance does not bring about: a disk that can be made, and no
 * network.
 */
function creatable(body: string, number: number): string {
  try {
    const options = JSON.parse(body);
    const osdisk = disk(`/vms/ds/fuzz${number}.qcow2`, { man: 1, prov: 1, size: LARGEST_DISK_MIB });
    return JSON.stringify({ ...options, host: "", vmdef: { ...options.vmdef, osdisk, disks: [], nets: [] } });
  } catch {
    return body; // not JSON, on purpose
  }
}

/**
 * Keeps disks small and guests few, for the machine to survive, and lets every second creation get as far as
 * storage.
 */
function tamer(): (request: DrawnRequest) => DrawnRequest | undefined {
  let boots = 0, creations = 0;
  return (request) => {
    const { operationId } = request.operation;
    if (["VmBoot", "VmLaunch"].includes(operationId) && ++boots > MOST_BOOTS) return undefined;
    if (operationId === "ClusterTest") return undefined; // each one boots guests
    // The host would ask the random issuer for its keys.
    if (operationId === "OidcSet" && !request.body?.includes('"keys":')) return undefined;
    // It would connect to the random address.
    if (["RemoteAdd", "RemoteFenceSet", "VaultAdd", "ImportLoginSet"].includes(operationId)) return undefined;
    let body = request.body?.replace(/"size":(\d+)/g, (whole, size) => {
      return Number(size) > LARGEST_DISK_MIB ? `"size":${LARGEST_DISK_MIB}` : whole;
    });
    if (operationId === "VmCreate" && body !== undefined && ++creations % 2 === 0) {
      body = creatable(body, creations);
    } else if (operationId === "VmCreate" && creations % 10 === 1) {
      // Chance alone may never get all fields of a definition right.
      const valid = JSON.stringify({ vmdef: { ...SMALL_VMDEF, name: `fuzz${creations}` } });
      const headers = { "content-type": "application/json" };
      return { ...request, path: "/vms", headers, body: creatable(valid, ++creations) };
    }
    return { ...request, body };
  };
}

Deno.test("random requests to the executable on a real host bring no defect and no stall", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host();
  // A launch of a built-in distribution must not ask its public server.
  const args = ["--log-level", "warn", "--image-mirror", "http://127.0.0.1:9/"];
  await using daemon = await LabDaemon.start(host, { args });
  const known = [host.record.uuid];
  for (const name of ["one", "two", "three"]) {
    const osdisk = disk(`/vms/ds/${name}.qcow2`, { man: 1, prov: 1, size: 4 });
    known.push(
      await daemon.json<string>("POST", "/vms", { vmdef: { ...SMALL_VMDEF, name, osdisk }, host: "" }),
    );
  }
  using client = Deno.createHttpClient({ proxy: { transport: "unix", path: daemon.socket ?? "" } });
  // An earlier request may have closed the only host to new VMs.
  const reopenHost = async () => {
    for (const closure of ["drain", "cordon"]) {
      const url = `http://localhost/hosts/${host.record.uuid}/${closure}`;
      await (await fetch(url, { method: "DELETE", client })).text();
    }
  };
  const tally = await fuzzApi({
    async send(request) {
      if (request.method === "POST" && new URL(request.url).pathname === "/vms") await reopenHost();
      // A redirection is an answer, too.
      return await fetch(request, { redirect: "manual", client });
    },
    base: "http://localhost",
    runs: REQUESTS,
    known,
    tame: tamer(),
  });
  for (const status of [200, 201, 204, 400, 404, 422]) {
    assert.ok((tally.get(status) ?? 0) > 0, `no request was answered with ${status}: ${[...tally]}`);
  }
  const errors = daemon.process.output.split("\n").filter((line) => line.includes('"level":"error"'));
  assert.deepEqual(errors, []);
  await daemon.ready();
  const traces = ["find", "/vms", "-name", "*.tmp", "-o", "-path", "*/.journal/*"];
  // What was to be answered at once may still be going on.
  await until(
    "nothing to be left half done",
    async () => (await host.run(traces)).stdout.trim() === "" || undefined,
    60_000,
  );
});
