// SPDX-License-Identifier: GPL-2.0-or-later
/** Each list of an object, at the length that the API documents, gets through all layers. */
import assert from "node:assert/strict";
import { EXTRA_IPS_MAX, NIC_GROUPS_MAX } from "../../lib/model/network.ts";
import { ROOT } from "../../scripts/paths.ts";
import { startNetworkAgent } from "../lab/support/network_agent.ts";
import { TwoSites } from "../lab/support/two_sites.ts";
import { pairVault } from "../lab/support/vault_sites.ts";

interface Schema {
  readonly $ref?: string;
  readonly maxItems?: number;
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
}

const DOCUMENT = JSON.parse(await Deno.readTextFile(`${ROOT}/tests/fixtures/api/openapi.json`));

function times<T>(length: number, item: (n: number) => T): readonly T[] {
  return Array.from({ length }, (_, at) => item(at + 1));
}

const uuids = (length: number, start: number = 0): readonly string[] =>
  times(length, (n) => `00000000-0000-4000-8000-${`${start + n}`.padStart(12, "0")}`);
const words = (length: number, stem: string, width: number): readonly string[] =>
  times(length, (n) => `${stem}${n}`.padEnd(width, "x"));
const address = (n: number): string => `2001:db8:1111:2222:3333:4444:5555:${(2 * n).toString(16)}`;
const PORTS = times(64, (n) => `${20_000 + 2 * n}`);
const rule = (n: number): object => (
  { direction: "in", protocol: "tcp", ports: PORTS, remote: address(n), description: "x".repeat(200) }
);
const SCOPE = { hosts: uuids(64), networks: words(64, "bridge=br", 22), firewalls: words(64, "g", 32) };

/** The body of each PUT. */
const LARGEST: Readonly<Record<string, object>> = {
  "/address-sets/{name}": { addresses: times(10_000, address) },
  "/firewalls/{name}": {
    rules: times(500, (n) => ({ ...rule(n), ...n === 1 && { remote: "set:b" } })),
    deny: times(500, (n) => ({ ...rule(500 + n), action: "drop" })),
    tags: words(32, "role=", 512),
  },
  "/networks/{name}": {
    subnet: "10.77.0.0/16",
    dns: times(4, (n) => `10.77.9.${n}`),
    reach: times(100, address),
    users: words(100, "user", 255),
    routed: ["ipv4", "ipv6"],
    forward_ports: PORTS,
    nat_addresses: times(100, address),
  },
  "/backup-jobs/{name}": {
    pool: "/vms",
    selector: { name: "none" },
    schedule: "02:30",
    keep: { daily: 7 },
    exclude: uuids(1_000),
    only: uuids(1_000, 1_000),
  },
  "/snapshot-jobs/{name}": {
    selector: {},
    schedule: "02:30",
    keep: { last: 19 },
    exclude: uuids(1_000),
    only: uuids(1_000, 1_000),
  },
  "/remotes/{name}": { select: { name: "all", selector: { name: "none" }, exclude: uuids(1_000) } },
  "/vaults/{name}": { exclude: words(1_000, "vm", 255) },
  "/hosts/{uuid}/settings": { tags: words(64, "tag", 32) },
  "/notify/targets/{name}": {
    to: words(20, "ops", 64).map((user) => `${user}@example.org`),
    only: times(100, () => "pool_full"),
    except: times(100, () => "backup_*"),
  },
  "/tokens/{name}": { scope: SCOPE },
  "/teams/{name}": { scope: SCOPE },
  "/users/{name}": { role: "operator", scope: SCOPE },
  "/oidc": {
    issuer: "https://127.0.0.1:8443",
    keys: "https://127.0.0.1:8443/keys",
    client: "virtx",
    claim: "groups",
    roles: { viewer: words(100, "v", 64), operator: words(100, "o", 64), admin: words(100, "a", 64) },
    groups: ["b", ...words(99, "g", 32)].map((name) => ({
      name,
      role: "operator",
      scope: SCOPE,
    })),
  },
  "/login/policy": { sso_second_factor: words(16, "amr", 200) },
  "/oidc/groups/{name}": { role: "operator", scope: SCOPE },
};
/** An overlay has no gateways. */
const BRIDGED = {
  driver: "bridge",
  uplink: "br0",
  subnet: "10.78.0.0/24",
  subnet6: "fd78::/64",
  gateways: ["10.78.0.1", "fd78::1"],
};

/** The lists of a value that are not as long as its schema allows. */
function* shortLists(schema: Schema, value: unknown, path: string): Generator<string> {
  const { maxItems, items, properties = {} }: Schema = schema.$ref
    ? DOCUMENT.components.schemas[schema.$ref.replace(/.*\//, "")]
    : schema;
  if (maxItems !== undefined && Object(value).length !== maxItems) yield path;
  if (items) yield* shortLists(items, Object(value)[0], path);
  for (const [key, inner] of Object.entries(properties)) {
    yield* shortLists(inner, Object(value)[key], `${path} ${key}`);
  }
}

Deno.test("every documented maximum of an object's list has a case", () => {
  const short = Object.keys(DOCUMENT.paths).filter((path) => !path.startsWith("/vms/")).flatMap((path) => {
    const { parameters = [], requestBody } = DOCUMENT.paths[path].put ?? {};
    const schema = JSON.stringify(parameters).includes("If-Match") &&
      requestBody?.content["application/json"]?.schema;
    return schema ? [...shortLists(schema, { ...BRIDGED, ...LARGEST[path] }, path)] : [];
  });
  assert.deepEqual(short, []);
});

Deno.test("objects of the largest size are stored and enforced", async (t) => {
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  await using _first = await startNetworkAgent(a.host);
  await using _second = await startNetworkAgent(b.host);
  const daemon = sites.hosts.daemon(1);
  const [{ uuid: host }] = JSON.parse(await a.must("virtx host list -o json"));
  await a.must("virtx token create b --role operator --vms 'b*'");
  await daemon.json("POST", "/users", { name: "ada", role: "viewer" });
  await daemon.json("POST", "/notify/targets", {
    name: "b",
    url: "smtp://127.0.0.1",
    to: ["ops@example.org"],
  });
  await pairVault(sites, { vault: 1, name: "b" });
  await daemon.json("PUT", "/networks/bridged", BRIDGED);
  for (const name of SCOPE.firewalls) await daemon.json("PUT", `/firewalls/${name}`, {});
  for (const [route, body] of Object.entries(LARGEST)) {
    await t.step(route, async () => {
      // Accounts and tokens share one namespace.
      const path = route.replace("/users/{name}", "/users/ada").replace("{name}", "b").replace(
        "{uuid}",
        host,
      );
      await daemon.json("PUT", path, body);
      const list = route.startsWith("/hosts/") ? "/placement/hosts" : path.replace(/(\/groups)?\/\w+$/, "");
      const source = DOCUMENT.paths[route].get ? path : list;
      const textsIn = (value: unknown): Set<string> =>
        new Set(JSON.stringify(value).match(/(?<=[[,])"[^"]+"(?=[\],])/g));
      assert.deepEqual([...textsIn(body).difference(textsIn(await daemon.json("GET", source)))], []);
    });
  }

  const extras = times(EXTRA_IPS_MAX, (n) => `10.77.1.${n}`);
  await t.step("a NIC and its forwards", async () => {
    const groups = SCOPE.firewalls.slice(0, NIC_GROUPS_MAX - 1);
    await a.must(
      "virtx vm create --name full --cpu-model maximum --memory 64MiB --disk size=1MiB --start " +
        `--net b,mac=52:54:00:00:00:01,firewall=b+${groups.join("+")},extra-ips=${extras.join("+")}`,
    );
    await a.must(`virtx network forward create b udp:${PORTS} full`);
    await a.must("virtx network forward create b tcp:21001-22024 full:1");
    const rules = await a.must("nft list ruleset");
    for (const text of [address(10_000), `saddr ${address(1_000)}`, "10.77.1.32", "20128 dnat", "22024 : "]) {
      assert.ok(rules.includes(text), text);
    }
    assert.match(await a.must(`virtx firewall explain ${address(10_000)} full tcp:20128`), /allowed/);
  });

  await t.step("its addresses go to a remote as far as they fit, and all come back", async () => {
    await a.must(
      "virtx vm kill full --yes && virtx vm update full --net mac=52:54:00:00:00:01,firewall=none",
    );
    const before = await a.must("virtx vm export full");
    await b.must("virtx network create dr --subnet 10.77.1.0/26");
    await a.must("virtx vm replicate full --to b --net b=dr && virtx replica sync full");
    const switchOver = "virtx vm switchover full --force --yes --allow-weaker-firewall 2>&1";
    assert.match(await a.must(switchOver), /fixed\s+address\s+10.77.1.1\s/);
    await b.shows("virtx network get dr", /full .*10.77.1.2,[^]*full .*10.77.1.32,/);
    const { stderr } = await a.sh(
      "virtx vm create --name new --memory 64MiB --disk size=1MiB --net b,ip=10.77.1.32",
    );
    assert.match(stderr, /"full"/);
    await b.must(switchOver);
    assert.equal(await a.must("virtx vm export full"), before);
  });
});
