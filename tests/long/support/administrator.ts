// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";

const TIMEOUT_MS = 240_000;
export const PKI = "/var/lib/virtxd/pki";

/** Runs a shell line that must succeed. */
export async function must(host: LabHost, line: string): Promise<string> {
  return (await host.exec(["sh", "-ec", line], { timeoutMs: TIMEOUT_MS })).trim();
}

/** Repeats a shell line until its output matches, or without a pattern until it succeeds. */
export async function eventually(host: LabHost, line: string, pattern?: RegExp): Promise<void> {
  let output = "";
  const holds = async () => {
    const { code, stdout, stderr } = await host.run(["sh", "-ec", line], { timeoutMs: TIMEOUT_MS });
    output = stdout + stderr;
    return (pattern ? pattern.test(output) : code === 0) || undefined;
  };
  await until(`"${line}" on ${host.name} to give ${pattern ?? "success"}`, holds, TIMEOUT_MS, 2_000)
    .catch(async (cause) => {
      throw new Error(`${cause.message}\n${output}\n${await must(host, "tail -n 40 /var/log/virtxd.log")}`);
    });
}

/** A shell line that reads from the local API, at far less cost than virtx. */
export function get(path: string): string {
  return `curl -s --unix-socket /run/virtxd/virtxd.sock http://localhost${path}`;
}

/** Waits until a host sees exactly these CA holders, such as "virt1 down" and "virt2 ready". */
export async function seesHolders(host: LabHost, holders: readonly string[]): Promise<void> {
  const items = holders.map((holder) => `\\{[^}]*"${holder.replace(" ", '","state":"')}"\\}`);
  await eventually(host, get("/cluster/ca"), new RegExp(`"holders":\\[${items.join(",")}\\]`));
}

/** Waits until a host answers a token with this HTTP status. */
export async function answersToken(host: LabHost, token: string, status: number): Promise<void> {
  const curl = `curl -s -o /dev/null -w '%{http_code}' --cacert ${PKI}/trusted.pem`;
  const line = `${curl} -H 'Authorization: Bearer ${token}' https://${host.address}:8080/vms`;
  await eventually(host, line, new RegExp(`^${status}$`));
}
