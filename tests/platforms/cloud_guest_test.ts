// SPDX-License-Identifier: GPL-2.0-or-later
/** Debian with cloud-init, sshd and the guest agent. Each effect is checked by logging in. */
import assert from "node:assert/strict";
import { cloudImage } from "../../scripts/guest/cloud_image.ts";
import { until } from "../../scripts/lab/until.ts";
import { ensurePackages, FRESH_ROOT_PACKAGES } from "../../scripts/packages.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { CliHost, DESK } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { IMAGE_CACHE } from "../lab/support/lab_daemon.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { setUpForNetworks } from "../long/support/network_lab.ts";

const BOOT_MS = 30 * 60_000;
/** ssh remembers each VM's first host key, and refuses another one. */
const SSH = "#!/bin/sh\nexec /usr/bin/ssh -oStrictHostKeyChecking=accept-new -oBatchMode=yes " +
  `-oIdentitiesOnly=yes -oKexAlgorithms=curve25519-sha256 -oUserKnownHostsFile=${DESK}/known "$@"\n`;
const IDENTITY = "cat /etc/machine-id; cut -d\\  -f2 /etc/ssh/ssh_host_ed25519_key.pub";
const NAMES = "hostname; hostname -I; cat /var/lib/cloud/data/instance-id";

Deno.test("a copy of a cloud guest is a new machine, and the same VM stays the same machine", async (t) => {
  const step = dependentSteps(t);
  await ensurePackages(silentProgress, [...FRESH_ROOT_PACKAGES, "dnsmasq-base"]);
  const image = await cloudImage(IMAGE_CACHE);
  await using lab = await TestLab.up({ hosts: 1, secure: true });
  const desk = await CliHost.set(LabCluster.running(lab)), { host } = desk;
  const subnet = host.address.replace(/\.\d+$/, "");
  const write = (name: string, stdin: string) => host.exec(["tee", `${DESK}/${name}`], { stdin });
  await host.install(image, "/vms/ds/web.qcow2");
  await write("ssh", SSH);
  await desk.must("chmod +x ssh && for key in own old new; do ssh-keygen -q -t ed25519 -N '' -f $key; done");
  await desk.must(
    "dnsmasq --conf-file=/dev/null --port=0 --interface=br0 --no-ping --user=root --pid-file --leasefile-ro " +
      `--dhcp-range=${subnet}.100,${subnet}.199 --dhcp-option=option:router`,
  );
  const ssh = (vm: string, flags: string, command = "true"): string =>
    `PATH=${DESK}:$PATH virtx vm ssh ${vm} ${flags} -- '${command}'`;
  const ask = async (vm: string, command: string): Promise<string[]> =>
    (await desk.must(ssh(vm, "-u me -i own", command))).trim().split("\n");
  const boot = async (vm: string, flags = ""): Promise<void> => {
    const log = `/var/log/libvirt/qemu/${
      (await desk.must(`virtx vm get ${vm} -o 'template={uuid}'`)).trim()
    }-console.virtx`;
    await desk.must(`rm -f ${log} && virtx vm start ${vm} ${flags}`);
    const hasBooted = async () =>
      (await desk.sh(`sleep 2; grep -q 'Cloud-init.*finished' ${log}`)).code === 0;
    await until(`cloud-init to finish in ${vm}`, async () => await hasBooted() || undefined, BOOT_MS);
    await desk.shows(`virtx vm guest get ${vm}`, /Agent +answers/);
  };
  const stop = (vm: string) => desk.must(`${ssh(vm, "-u me -i own", "sync")} && virtx vm kill ${vm} --yes`);
  let original: string[] = [], copy: string[] = [];

  await step("user-data provisions the guest", async () => {
    const config = {
      hostname: "first",
      user: { name: "me" },
      ssh_authorized_keys: [(await desk.must("cat own.pub")).trim()],
      write_files: [{ path: "/etc/greeting", content: "Grüße\n" }],
    };
    await write("user-data", `#cloud-config\n${JSON.stringify(config)}\n`);
    await desk.must(
      "virtx vm create --name web --cpu-model qemu64 --memory 512MiB --net bridge=br0 " +
        "--disk path=/vms/ds/web.qcow2,man=managed",
    );
    await boot("web", "--user-data user-data");
    assert.deepEqual(await ask("web", "hostname; cat /etc/greeting"), ["first", "Grüße"]);
    original = await ask("web", `${IDENTITY}; ${NAMES}`);
    await stop("web");
    await desk.must("virtx vm template web base");
  });

  await step(
    "it is the same machine without the user-data, even after a deletion and a restore",
    async () => {
      await desk.must(
        "virtx vm backup web && virtx vm delete web --storage --yes && virtx backup restore web --yes",
      );
      await boot("web");
      assert.deepEqual(await ask("web", `${IDENTITY}; ${NAMES}`), original);
      await stop("web");
    },
  );

  await step("a copy has its own machine ID, host key, name, DHCP lease and instance ID", async () => {
    await desk.must("virtx vm create --name copy --template base --linked");
    await boot("copy");
    copy = await ask("copy", `${IDENTITY}; ${NAMES}`);
    assert.deepEqual([copy.length, copy[2], copy.filter((fact) => original.includes(fact))], [5, "copy", []]);
    await stop("copy");
  });

  await step("new settings apply, with a secret, IPv6 and a gateway outside the subnet", async () => {
    await write("secret", "#cloud-config\nwrite_files: [{ path: /etc/secret, content: Größe € }]\n");
    await desk.must(
      "virtx secret set extra --cloud-init document < secret && " +
        "virtx vm update copy --user me --ssh-key old.pub --cloud-init-secret extra " +
        `--address ${subnet}.60/25 --address 2001:db8::60/64 --gateway ${subnet}.254`,
    );
    await boot("copy");
    assert.deepEqual(await ask("copy", IDENTITY), copy.slice(0, 2));
    assert.match(
      await desk.must(ssh("copy", "-i old", "whoami; hostname -I; ip route show default; cat /etc/secret")),
      new RegExp(`^me\\n${subnet}.60 2001:db8::60 \\ndefault via ${subnet}.254 .*onlink \\nGröße €$`),
    );
  });

  await step(
    "the agent does not claim that root accepts a key with cloud-init's forced command",
    async () => {
      const add = "virtx vm guest ssh-key copy old.pub --user root";
      assert.match((await desk.sh(add)).stderr, /forced command/);
      await desk.must(`${add} --remove && ${add} && ${ssh("copy", "-u root -i old")}`);
    },
  );

  await step("a replaced key no longer logs in, and other keys still do", async () => {
    await stop("copy");
    await desk.must("virtx vm update copy --ssh-key new.pub");
    await boot("copy");
    await desk.must(ssh("copy", "-i new"));
    for (const user of ["me", "root"]) {
      assert.match((await desk.sh(ssh("copy", `-u ${user} -i old`))).stderr, /Permission denied/);
    }
    assert.deepEqual(await ask("copy", IDENTITY), copy.slice(0, 2));
  });
});

Deno.test("a guest on a new overlay accepts logins from its host, through a tunnel and by a jump host", async () => {
  await ensurePackages(silentProgress, [...FRESH_ROOT_PACKAGES, "openssh-server"]);
  const image = await cloudImage(IMAGE_CACHE);
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  await setUpForNetworks(lab);
  const cluster = LabCluster.running(lab),
    desks = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)] as const;
  const [first, second] = desks;
  await first.host.install(image, "/vms/ds/debian-13.qcow2");
  await first.must("ssh-keygen -q -t ed25519 -N '' -f /vms/id_ed25519");
  for (const desk of desks) {
    // Only a configuration file also applies to the jump.
    await desk.must(`set -e; mkdir -p .ssh /run/sshd; cp /vms/id_ed25519* .ssh; key=~/.ssh/id_ed25519
      printf '%s\\n' "IdentityFile $key" "UserKnownHostsFile ${DESK}/known" 'BatchMode yes' \\
        'StrictHostKeyChecking accept-new' 'KexAlgorithms curve25519-sha256' >config
      printf '#!/bin/sh\\nexec /usr/bin/ssh -F ${DESK}/config "$@"\\n' >ssh; chmod +x ssh
      echo sshd:x:199:65534::/run/sshd:/bin/false >>/etc/passwd
      echo 'root:*:::::::' >/etc/shadow
      /usr/sbin/sshd -f /dev/null -h $key -oAuthorizedKeysFile=$key.pub -oStrictModes=no -E $PWD/log
      ./ssh -oConnectionAttempts=30 127.0.0.1 true || { cat log; exit 1; }`);
  }
  // The lab has no KVM.
  await first.must(`set -e
    virtx network create lan
    virtx image add debian-13 /vms/ds/debian-13.qcow2
    virtx vm create --name web1 --host ${first.host.name} --memory 512MiB --cpu-model qemu64 \\
      --image debian-13 --disk size=20GiB --net lan --user me --ssh-key ~/.ssh/id_ed25519.pub --start`);
  const { addresses: [{ addresses }] } = JSON.parse(await first.must("virtx network get lan -o json"));
  const ssh = (flags = "") =>
    `PATH=${DESK}:$PATH virtx vm ssh web1 ${flags} -- 'whoami; hostname -I; ip link'`;
  await until("a login", async () => (await first.sh(ssh())).code === 0 || undefined, BOOT_MS, 20_000);
  const expected = RegExp(`^me\\n${addresses.join(" ")} [^]*mtu 1450`);
  assert.match(await first.must(ssh()), expected);
  assert.match(await second.must(ssh()), expected);
  assert.match(await second.must(ssh(`--jump root@${first.host.address}`)), expected);
});
