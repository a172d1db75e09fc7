// SPDX-License-Identifier: GPL-2.0-or-later
/** The shell lines that are recorded of a release on two clusters. Add new commands that need both. */
import { SMALL } from "./session_lines.ts";

/** Ends a line that runs in the second cluster. */
export const AT_B = "# at b";

/** A file that the other cluster gets after a line has written it, as if a person pasted it there. */
export const HANDED_OVER = "handed-over";

/** Expands to the token and the address that `vault invite` has printed in the other cluster. */
export const VAULT_INVITATION = `$(grep -o 'vxv_.*' ${HANDED_OVER})`;

export function untilCopied(vm: string): string {
  return `until virtx replica get ${vm} -o json | grep '"state": "ok"'; do sleep 1; done`;
}

/**
 * On two paired clusters, "a" and "b". A vault cannot be shared, so "b" only becomes one after that has
 * ended. A few calls are here because the session's networks have no agent, or because all hosts of a cluster
 * have to mount a pool.
 */
export const SITE_LINES: readonly string[] = `
virtx vm create --name web ${SMALL} --disk size=1MiB -q
virtx vm replicate web --to b --every 1d -o json
${untilCopied("web")}
virtx replica sync web -o json
virtx replica list -o json
virtx replica list
virtx remote list -o json
virtx remote list
virtx remote get b -o json
virtx replica get web -o json ${AT_B}
virtx remote confirm-down b --yes
virtx vm switchover web --force --yes -o json
${untilCopied("web")} ${AT_B}
virtx vm kill web --yes -q; true ${AT_B}
virtx replica promote web --no-start --yes -o json
virtx vm start web ${AT_B}
virtx replica failback web --yes -o json ${AT_B}
${untilCopied("web")}
virtx replica delete web --yes -o json
virtx remote update b --bandwidth 100MiB -o json
virtx vm create --name db ${SMALL} --disk size=1MiB -q && virtx vm replicate db --to b --every 1d --verify 7d -q
${untilCopied("db")}
virtx replica verify db -o json
virtx vm switchover db --check -o json
virtx vm switchover db --yes -q
${untilCopied("db")} ${AT_B}
virtx remote vms -o json
virtx remote vms
virtx vm create --name db ${SMALL} --disk size=1MiB -q
virtx vm release db --yes
virtx vm release db --force --yes -o json
virtx firewall disconnect -o json
virtx cluster test --host virt1 --pool /vms --cpu-model maximum -o json
virtx remote update a --share operator --accept-memory yes -o json ${AT_B}
virtx remote overview -o json
virtx remote overview
virtx remote login b -o json
virtx vm create --name live ${SMALL} --disk size=1MiB --start -q
virtx vm replicate live --to b --every 1d --start-alone -o json
${untilCopied("live")}
virtx vm switchover live --suspend --check -o json
virtx vm switchover live --suspend --no-replica --yes -o json
virtx vm kill live --yes -q && virtx remote update a --trash 14d -o json ${AT_B}
virtx vm create --name files ${SMALL} --disk size=1MiB -q && virtx vm replicate files --to b --every 1d -q
${untilCopied("files")}
virtx replica delete files --yes -q
virtx replica get files -o json ${AT_B}
virtx remote overview --problems -o json | grep replica_discarded
virtx remote update a --share none -q ${AT_B}
virtx remote login b
virtx vm create --name books ${SMALL} --disk size=1MiB -q && virtx vm backup books -q
virtx vault invite cellar -o json
virtx vault invite cellar > ${HANDED_OVER}
virtx vault add berlin ${VAULT_INVITATION} --every none --test none --keep-daily 7 -o json ${AT_B}
virtx vault update berlin --keep-monthly 12 --quota 1GiB -o json ${AT_B}
virtx vault pull berlin -o json ${AT_B}
virtx vault list -o json ${AT_B}
virtx vault list ${AT_B}
virtx vault get berlin -o json ${AT_B}
virtx vault vms berlin -o json ${AT_B}
virtx vault vms berlin ${AT_B}
virtx backup list books -o json ${AT_B}
virtx vault get cellar -o json
virtx vault vms cellar -o json
virtx report -o json
virtx backup delete books --all --yes -q
virtx vault pull berlin -q && virtx vault accept berlin books --yes -o json ${AT_B}
virtx backup restore books --yes -o json ${AT_B}
virtx vault delete cellar --yes -o json
! virtx vault pull berlin ${AT_B}
virtx vault delete berlin --yes -o json ${AT_B}
mkdir /vms/safe && mount --mkdir --bind /vms/safe /vms/ds/safe && virtx storage add safe --backups-only -o json
virtx storage get safe -o json
virtx vm update books --disk size=1MiB,pool=safe
virtx storage add safe --no-backups-only -o json
virtx remote update a --trash 0 -q ${AT_B}
virtx vm create --name mover ${SMALL} --disk size=1MiB --net bridge=br0 -q
virtx vm switchover mover --to b --net br0=bridge:br0 --check -o json
virtx vm switchover mover --to b --net br0=bridge:br0 --no-replica --yes -o json
virtx vault invite attic > ${HANDED_OVER}
virtx vault add hamburg ${VAULT_INVITATION} --every none --test none --selector env=prod -o json ${AT_B}
virtx vault update hamburg --selector all --exclude books -o json ${AT_B}
virtx vault get hamburg -o json ${AT_B}
`.trim().split("\n");
