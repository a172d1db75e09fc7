// SPDX-License-Identifier: GPL-2.0-or-later
/** No request may open more files of a host with 10 n VMs than of one with n. Few may stat more. */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { ApiClient } from "../../../lib/http/client.ts";
import { newHostKeys } from "../../../lib/pki/credentials.ts";
import { RENEWAL, requestCertificates } from "../../../lib/pki/proven_request.ts";
import openapi from "../../fixtures/api/openapi.json" with { type: "json" };
import { addAbsentHosts } from "../../support/absent_hosts.ts";
import { BMC_PASSWORD, BMC_USER, emptyMachine, RedfishBmc } from "../../support/bmc.ts";
import { DRIVER_CASES, fieldAt } from "../../support/cli_documents.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { proxmoxConf } from "../../support/imports/originals.ts";
import { Mounted } from "../../support/mounted.ts";
import { OidcIssuer } from "../../support/oidc_issuer.ts";
import { run } from "../../support/run.ts";
import { FEW_AND_MANY, needsLab, scanIn, uncalledRoutes } from "../../support/scaling.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { testDomainXml } from "../../support/test_driver.ts";
import { tracedDuring, tracingOpens } from "../../support/traced.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { securedHost } from "../pki/support/credentials.ts";

const ARRIVAL = {
  vm: numberedUuid(1),
  live: false,
  arch: "i686",
  domainType: "test",
  machine: "",
  emulator: "",
  cpu: "",
  qemuVersion: 0,
  uefi: false,
  vcpus: 1,
  memoryMiB: 64,
  hugepages: false,
  nets: [],
  disks: [{ path: "/vms/ds/late.raw", identity: "1", sizeMiB: 1 }],
};

/** `=> code` expects a refusal. The route is only counted up to there, for want of what the comment names. */
const LINES = [
  ...DRIVER_CASES.filter(({ line, checks }) =>
    /^(vm|snapshot|backup|trash|image|preset|token|team|user|ha|host|storage|operation wait|secret|oidc|placement|plan|cluster|network|firewall|launch) /
      .test(line) &&
    !/^backup (job|target backups) /.test(line) &&
    !/--dry-run| (list|get|edit|download) |\$mirror/.test(`${line} `) && !checks.startsWith("exit=")
  ).map(({ line }) => line),
  "vm delete late --yes",
  "vm create --name given --memory 64MiB --disk path=/vms/ds/late.raw --net network=default,mac=52:54:00:00:00:01",
  "vm create --name mac --memory 64MiB --disk size=1MiB --net network=default,mac=52:54:00:00:00:02",
  "vm import --file $dir/old.xml --yes",
  "vm register $lost --host $host --yes",
  "vm start $lost",
  "POST /vms/$lost/runstate/nmi",
  `POST /batches {"route":"POST /vms/{uuid}/runstate/reset","items":[{"uuid":"$lost"}]}`,
  "vm rescan $lost",
  `POST /kept-disks/pairing {"name":"db","custom":[],"labels":["data"],"replaces":"$lost"}`,
  "POST /cluster/migrations/$lost",
  `DELETE /cluster/migrations/${numberedUuid(1)}`,
  `POST /cluster/migrations/$host/start {"job":"a drain"} => no_such_vm`,
  `POST /cluster/migration-check ${JSON.stringify(ARRIVAL)}`,
  `POST /cluster/survey {"vms":true,"nets":[],"disks":["/vms/ds/late.raw"]}`,
  `POST /cluster/states [{"uuid":"$host"}]`,
  // A real guest.
  "POST /vms/$lost/dump => refused",
  `POST /vms/$lost/guest/password {"user":"root","password":"secret"} => refused`,
  `POST /vms/$lost/guest/sshkeys {"user":"root","keys":["key"]} => refused`,
  "POST /vms/$lost/guest/trim => refused",
  "POST /vms/$lost/guest/time => refused",
  "vm backup mac",
  `POST /vms/$uuid/backups/test?name=$backup {"deadline":1} => conflict`,
  "backup restore mac --name mac-copy",
  "backup restore mac --yes",
  "trash restore mac --yes",
  "backup delete mac --all --fold --yes",
  // A second libvirt.
  `POST /vms/$lost/runstate/migrate {"host":"","migration_type":1} => unimplemented`,
  "DELETE /vms/$lost/runstate/migrate => not_migrating",
  "DELETE /operations/$operation => operation_ended",
  `POST /cluster/migrations/${numberedUuid(1)}/disks {"step":"remove"} => conflict`,
  "PUT /cluster/migrations/$lost/disks?source=$host&id=$lost&path=/vms/ds/a.raw&offset=0 => conflict",
  "vm kill $lost --yes",
  // sanlock.
  "POST /leases/$lost/break => leases_unavailable",
  `PUT /vms/$lost/ha {"nowatchdog":true} => ha_unfit`,
  "POST /hosts/$gone/ha/evict => conflict",
  "POST /hosts/$gone/confirm-dead => no_such_host",
  "ha disable $lost",
  "image add sent $dir/sent.raw",
  "DELETE /uploads/a",
  "import plan /vms/ds/pve --datastore nfs=/vms/ds/pve --file $dir/plan.yaml",
  "import run $dir/plan.yaml --yes",
  "vm start mail",
  "vm kill mail --yes",
  "vm delete mail --storage --now --yes",
  "import undo mail --yes",
  // A vSphere.
  "DELETE /import-logins?url=$server => not_found",
  "DELETE /trash",
  "storage check /vms",
  "storage add fast",
  "umount",
  "storage forget fast",
  `POST /cluster/pool-step {"step":"end","path":"/vms","check":"$lost"}`,
  `POST /cluster/nfs-mount {"path":"/vms/ds/fast","check_only":true}`,
  `PUT /storage/$lost/host {"host":"$host"}`,
  "DELETE /storage/$lost/host",
  // A LUN.
  `PUT /storage/$lost/fence {"fence":false} => no_such_pool`,
  `POST /storage/$lost/wipe {"mode":"zero"} => no_such_pool`,
  `POST /storage/$lost/pool {"name":"san"} => no_such_pool`,
  "DELETE /storage/$lost/volumes?name=a => no_such_pool",
  "host mapping set $host data directory $share",
  "host mapping delete $host data",
  "network create lan --no-nat",
  "POST /networks/lan/check",
  "DELETE /blocked-connections",
  `POST /cluster/networks {"step":"facts"}`,
  "network delete lan",
  "cluster verify",
  "vm kill test --yes",
  "host drain $host",
  "host resume $host",
  "token revoke ci",
  `PUT /defaults/catalogue {"url":"$issuer"}`,
  `PUT /stack-members/a {"stack":"shop"}`,
  `POST /stack-locks/$lost {"client":"test"}`,
  "PUT /stack-locks/$lost",
  "DELETE /stack-locks/$lost",
  `PUT /loglevel {"level":"info"}`,
  `PUT /secrets/san {"value":"correct-horse-16","chap":{"portal":"127.0.0.1:3260","user":"virtx"}}`,
  `POST /secrets/san/compare {"value":"correct-horse-16"}`,
  "secret list",
  "secret delete san",
  "notify add ops $hook",
  "notify update ops --severity critical",
  "notify test ops",
  "notify delete ops",
  `POST /problems/mute {"problems":["vm_crashed:vm:$lost"],"duration":60} => not_found`,
  `POST /problems/unmute {"problems":["vm_crashed:vm:$lost"]}`,
  "backup target add far $dir/far --password-file $dir/password",
  // Another cluster's backups.
  "POST /backup-targets/far/adopt {} => no_such_backup",
  "backup job set night --selector name=none --pool /vms --schedule 2:30",
  "backup job run night",
  "backup job delete night",
  "snapshot job set night --selector name=none --schedule 2:30",
  "snapshot job run night",
  "snapshot job delete night",
  `POST /cluster/reboot {"hosts":["$gone"]} => no_such_host`,
  `POST /cluster/reboot/continue {"id":"$gone","allowed":2} => conflict`,
  "DELETE /cluster/reboot => conflict",
  "ca set --auto",
  `PUT /cluster/ca/backup {"certificate":$authority}`,
  "DELETE /hosts/$gone?force=true",
  `POST /login {"name":"ada","password":"p","passcode":"1"} => unauthenticated`,
  `POST /enrolment/seed {"invitation":"i"} => unauthenticated`,
  `POST /enrolment {"invitation":"i","password":"p","seed":"${
    "A".repeat(32)
  }","passcode":"1"} => unauthenticated`,
  `PUT /account/password {"password":"p","passcode":"1","new_password":"n"} => no_such_user`,
  "DELETE /account/sessions/all => no_such_user",
  "POST /account/seed => no_such_user",
  `PUT /account/authenticator {"password":"p","passcode":"1","seed":"${
    "A".repeat(32)
  }","new_passcode":"1"} => no_such_user`,
  `POST /account/recovery-codes {"password":"p","passcode":"1"} => no_such_user`,
  `POST /cluster/logins {"name":"a","step":0,"recovery":[],"failures":{"count":0,"at":0},"sessions":[]}`,
  "POST /session",
  "DELETE /session",
  "POST /session/link",
  `POST /session/redeem {"code":"$code"}`,
  "oidc set $issuer --viewer staff",
  "POST /session/authorize",
  `POST /oidc/device {"issuer":"$issuer","client":"virtx","step":"begin"}`,
  `POST /session/callback {"query":"code=c&state=s","state":"s","nonce":"n","verifier":"${"v".repeat(43)}"}`,
  `PUT /cluster/secret-key {"key":"$key"}`,
  "PUT /cluster/tpm-key",
  "POST /cluster/certificates $request",
  `POST /cluster/authorities {"authorities":$authority}`,
  // Serf, and a second member.
  `POST /cluster/ca/key {"certificate":$authority} => denied`,
  "POST /cluster/invitations => unavailable",
  `POST /cluster/hosts {"secret":"${"0".repeat(32)}","name":"new","certificate":$request} => denied`,
  `POST /cluster/certificates/expired {"request":$request,"earlier":"","proof":""} => denied`,
  "POST /cluster/gossip-key => unavailable",
  "cluster recertify",
];

/**
 * These take or delete existing disks, or call them unused. Only a stat shows that no tool has linked or
 * rebased another VM's.
 */
const MAY_STAT =
  /^(vm (delete|move-disk|import|register)|backup restore|trash restore|image (dependents|delete)) |--disk path=|^storage (files|trash)/;

/** The reading routes that answer JSON, about the cluster, a host or a VM. */
const READING = Object.entries(openapi.paths)
  .filter(([path, methods]) =>
    fieldAt(methods, "get.responses.200.content.application/json") && !path.includes("{name}")
  )
  .map(([path]) => path);

const BETWEEN_HOSTS =
  /^\/cluster\/(migration|survey|states|logins|pool-step|nfs-mount|networks|(secret|tpm)-key|certificates$|authorities|ca\/key)/;

Deno.test("routes do not scan the VMs of other hosts", async () => {
  await using dir = await TempDir.create();
  const log = dir.at("strace");
  let hosts: readonly string[] = [];
  await using daemon = await SecuredDaemon.start({
    under: tracingOpens(log),
    prepare: async (root, authority) =>
      void (hosts = await addAbsentHosts(root, [...FEW_AND_MANY, 2], authority)),
  });
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: dir.path };
  const host = String((await daemon.daemon.line("monitoring")).host);
  using api = new ApiClient({ address: env.VIRTX_API_SERVER });
  const { authority } = daemon, authorities = authority.certificate;
  const { credentials, keys } = await securedHost({ authority });
  const names = { host: credentials.host, names: ["peer"], addresses: ["127.0.0.2"] };
  using peer = new ApiClient({
    address: `https://127.0.0.1:${daemon.hostPort}`,
    authorities,
    identity: { cert: credentials.certificate, key: credentials.key },
  });
  const headers = { authorization: `Bearer ${await daemon.createToken("browser", "admin")}` };
  await using hook = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, () => new Response());
  await using bmc = await RedfishBmc.start([emptyMachine(host)]);
  await using issuer = await OidcIssuer.start();
  await Deno.writeTextFile(dir.at("password"), BMC_PASSWORD);
  await Deno.writeFile(dir.at("sent.raw"), new Uint8Array(1 << 20));
  await Deno.writeTextFile(dir.at("old.xml"), testDomainXml({ uuid: crypto.randomUUID(), name: "old" }));
  await run("qemu-img", "create", "-q", "-f", "qcow2", daemon.root.at("ds/old.qcow2"), "1M");
  await Deno.mkdir(daemon.root.at("ds/pve/images/100"), { recursive: true });
  await Deno.copyFile(dir.at("sent.raw"), daemon.root.at("ds/pve/images/100/vm-100-disk-0.raw"));
  await Deno.writeTextFile(
    daemon.root.at("ds/pve/100.conf"),
    proxmoxConf("mail", ["nfs:100/vm-100-disk-0.raw"]).replace(/^net0.*\n/m, ""),
  );
  await using share = await TempDir.create("/srv");
  await using pool = new AsyncDisposableStack();
  await Deno.mkdir(daemon.root.at("ds/fast"));
  pool.use(await Mounted.tmpfs(daemon.root.at("ds/fast")));
  const [lost] = Deno.readDirSync(daemon.root.at(`xml/${hosts[2]}`));
  const values: Record<string, unknown> = {
    dir: dir.path,
    host,
    lost: lost?.name.replace(".xml", ""),
    share: share.path,
    key: generateKeyPairSync("x25519").publicKey.export({ format: "jwk" }).x,
    request: JSON.stringify(requestCertificates(names, { ...keys, qemu: newHostKeys().tls }, RENEWAL)),
    gone: hosts[2],
    authority: JSON.stringify(authorities),
    hook: `http://127.0.0.1:${hook.addr.port}`,
    issuer: issuer.url,
    server: daemon.url,
    bmc: `${bmc.address} --user ${BMC_USER} --fingerprint ${bmc.fingerprint}`,
  };
  const virtx = async (line: string): Promise<Record<string, string>[]> => {
    if (line === "umount") return await pool.disposeAsync().then(() => []);
    const [filled = "", refusal] = line.replace(/\$(\w+)/g, (_, key) => String(values[key])).split(" => ");
    const [, method, path, body] = /^([A-Z]+) (\S+) ?(.+)?/.exec(filled) ?? [];
    if (method && path) {
      if (path === "/session/callback") {
        const id_token = await issuer.token({ nonce: "n", groups: ["staff"] });
        issuer.answers.push({ access_token: "a", token_type: "Bearer", id_token });
      }
      const answer = (BETWEEN_HOSTS.test(path) ? peer : api)
        .request(method, path, body && JSON.parse(body), path.startsWith("/session") ? { headers } : {});
      if (refusal) await assert.rejects(answer, { code: refusal });
      else values.code = fieldAt((await answer).body, "code");
      return [];
    }
    const { code, stdout, stderr } = await runInProcess(`${filled} -o json`, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
    const document = JSON.parse(stdout);
    for (const key of ["operation", "backup", "uuid"]) {
      values[key] = fieldAt(document, `0.${key}`) ?? values[key];
    }
    return document;
  };
  const faults: string[] = [];
  const count = async (line: string, work: () => Promise<unknown>): Promise<void> => {
    const calls = await tracedDuring(log, () => work().catch((error) => faults.push(`${line}: ${error}`)));
    const scan = scanIn(calls, hosts, MAY_STAT.test(line));
    if (scan) faults.push(`${line}: ${scan}`);
  };
  let answered = 0;
  for (const line of LINES) {
    await count(line, () => virtx(line));
    for (const route of line === "vm backup mac" ? READING : []) {
      const path = route.replace("{uuid}", route.startsWith("/hosts") ? host : String(values.uuid));
      // Some refuse, for want of a guest or a parameter.
      await count(`GET ${route}`, () => api.request("GET", path).then(() => answered++, () => {}));
    }
  }
  assert.ok(answered > READING.length / 2, `only ${answered} reading routes have answered`);
  assert.ok((await Deno.readTextFile(log)).includes(`/index/${hosts[1]}"`), "no search was traced");

  using client = Deno.createHttpClient({ proxy: { transport: "unix", path: daemon.socket } });
  const metrics = await (await fetch("http://localhost/metrics", { client })).text();
  const lacking = uncalledRoutes(metrics, (id) => !needsLab(id));
  assert.deepEqual([...faults, ...lacking.map((id) => `${id} has no line`)], []);
});
