// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost, DESK } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { setUpForNetworks } from "../../support/network_lab.ts";
import { installSshServer, shareSshKey, startNativeGuest, virtxWithToken } from "./support/native_guest.ts";

Deno.test("a token reaches its guest on another host's overlay, and nothing else", async (t) => {
  await installSshServer();
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  await setUpForNetworks(lab);
  const cluster = LabCluster.running(lab);
  const one = await CliHost.set(cluster, 1);
  const two = await CliHost.set(cluster, 2);
  const subnet = one.host.address.replace(/\.\d+$/, "");
  await shareSshKey(one, two);
  await one.must(
    "virtx network create lan --subnet 10.99.0.0/24 && virtx network create office --bridge br0",
  );
  await startNativeGuest(two, "web", "lan", "10.99.0.9");
  await startNativeGuest(two, "db", "bridge=br0", `${subnet}.90`);
  await startNativeGuest(two, "mail", "office", `${subnet}.91`);
  await one.must("virtx vm update web --custom team=blue");
  const blue = await virtxWithToken(one, "blue", "--role operator --custom team=blue --no-private", "virt1");
  const digest = await one.must("head -c 4M /dev/urandom | tee data | sha256sum");
  const refused = async (line: string, why: RegExp): Promise<void> => {
    const { code, stdout, stderr } = await one.sh(`${line} </dev/null`);
    assert.match(stderr, why);
    assert.deepEqual([code === 0, stdout], [false, ""]);
  };

  await t.step("a shared connection to another VM under the same address is not used", async () => {
    await one.must(
      `mkdir sharing && echo "ControlPath $PWD/sharing/%h" | cat - /etc/ssh/ssh_config >sharing/config`,
    );
    for (const program of ["ssh", "scp"]) {
      const script = `#!/bin/sh\\nexec /usr/bin/${program} -F %s "$@"`;
      await one.must(`printf '${script}' $PWD/sharing/config >sharing/${program}; chmod +x sharing/*`);
    }
    const sharing = (line: string): Promise<string> => one.must(`PATH=$PWD/sharing:$PATH; ${line}`);
    const toDb = "-oProxyCommand='virtx vm port-forward db 22 --stdio'";
    const anyKey = "-oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null";
    await sharing(`ssh -MNf ${toDb} ${anyKey} 10.99.0.9 &>sharing/log </dev/null`);
    const address = "printenv SSH_CONNECTION | cut -d' ' -f3";
    assert.equal(await sharing(`ssh 10.99.0.9 ${address}`), `${subnet}.90\n`);
    for (const verb of ["exec", "ssh"]) {
      assert.equal(await sharing(`virtx vm ${verb} web -- ${address}`), "10.99.0.9\n");
    }
    const copied = await sharing("virtx vm cp web:/proc/net/fib_trie sharing/ && cat sharing/fib_trie");
    assert.match(copied, /10\.99\.0\.9\n/);
    await sharing("ssh -O exit 10.99.0.9");
  });

  await t.step("exec keeps arguments, streams and the exit code", async () => {
    const { code, stdout, stderr } = await one.sh(
      `echo in | ${blue} vm exec web -- sh -c 'cat; echo "$0" >&2; exit 7' "it's  *"`,
    );
    assert.deepEqual([code, stdout, stderr], [7, "in\n", "it's  *\n"]);
    assert.equal(await one.must(`${blue} vm ssh web -- 'echo $((6 * 7))'`), "42\n");
    assert.equal(
      await one.must("virtx vm exec db -- printenv SSH_CLIENT | cut -d' ' -f1"),
      `${two.host.address}\n`,
    );
    assert.equal(
      await one.must("virtx vm ssh db -- printenv SSH_CLIENT | cut -d' ' -f1"),
      `${one.host.address}\n`,
    );
  });

  await t.step("cp copies both ways", async () => {
    await one.must(
      `${blue} vm cp data 'web:${DESK}/a b' && ${blue} vm cp 'web:${DESK}/a b' back && cmp data back`,
    );
  });

  await t.step("a half-closed connection gets its answer, on each kind of network", async () => {
    for (const vm of ["web", "db", "mail"]) {
      assert.equal(await one.must(`virtx vm port-forward ${vm} 7 --stdio <data`), digest);
    }
  });

  await t.step("port-forward serves several connections, and reports a closed port", async () => {
    await one.must(
      `setsid ${blue} vm port-forward web :22 7007:7 7008:8 -o json >ports 2>errors </dev/null &`,
    );
    await one.shows("cat ports", /7008/);
    checkScene("vm port-forward", await one.must("cat ports"));
    const hash = "busybox nc 127.0.0.1 7007 <data";
    assert.equal(await one.must(`${hash} & ${hash}; wait`), digest + digest);
    await one.shows("busybox nc 127.0.0.1 7008; cat errors", /port 8 of 10.99.0.9 is closed/);
  });

  await t.step("scopes and roles hold, and a viewer still gets the jump host", async () => {
    await refused(`${blue} vm port-forward db 22 --stdio`, /team=blue/);
    const viewer = await virtxWithToken(one, "viewer", "--role viewer", "virt1");
    await refused(`${viewer} vm port-forward web 22 --stdio`, /operator/);
    await one.must("mkdir bin && ln -s /bin/echo bin/ssh");
    const echoed = (line: string): Promise<string> => one.must(`PATH=$PWD/bin:$PATH ${line}`);
    assert.ok((await echoed(`${viewer} vm ssh web`)).endsWith(`-J ${two.host.address} -- 10.99.0.9\n`));
    assert.ok((await echoed(`${blue} vm ssh web -J me@gate`)).endsWith("-J me@gate -- 10.99.0.9\n"));
  });

  await t.step("a VM that has another machine's address gets no tunnel", async () => {
    const mac = (await one.must("cat /sys/class/net/br0/address")).trim();
    const cases = [
      [two.host.address, "", /not a neighbour/],
      [`${subnet}.90`, "", /another machine/],
      ["10.99.0.9", "", /another machine/],
      [one.host.address, `,mac=${mac},link=down`, /another machine/],
    ] as const;
    for (const [at, [address, nic, why]] of cases.entries()) {
      await one.must(`virtx vm create --name wrong${at} --host virt2 --memory 64MiB --disk 1MiB --start \
        --net bridge=br0${nic} --address ${address}/24`);
      await refused(`virtx vm port-forward wrong${at} 22 --stdio`, why);
      await one.must(`virtx vm kill wrong${at} --yes`);
    }
    await refused("virtx vm port-forward wrong0 22 --stdio", /not running/);
  });

  await t.step("the audit log has the user and the port", async () => {
    const entries: object[] = JSON.parse(await one.must("virtx audit --vm web -o json"));
    const words = ["blue", "VmTunnel", "port 8"];
    assert.ok(entries.some((entry) => words.every((word) => JSON.stringify(entry).includes(word))));
  });

  await t.step("a revocation ends a tunnel, and so does the guest's end", async () => {
    for (const [virtx, end] of [[blue, "token revoke blue"], ["virtx", "vm kill web --yes"]]) {
      await one.must(
        `(${virtx} vm exec web -- sh -c 'echo up; sleep 900'; echo "exit $?") &>session </dev/null &`,
      );
      await one.shows("cat session", /^up|exit/);
      await one.must(`virtx ${end}`);
      await one.shows("cat session", /exit/);
      assert.match(await one.must("cat session"), /^up\n.*tunnel was closed.*exit 255/s);
    }
  });
});
