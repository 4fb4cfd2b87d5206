// Where clients and browsers can reach the cluster.

import { session } from './api.js';
import { read } from './live.js';

const endpoints = () => read('GET endpoints', {}, 5000) ?? [];

/** @param {string} address A URL, or HOST:PORT. */
export const isLoopback = address => /^(\w+:\/\/)?(127\.|\[::1\]|localhost\b)/.test(address);

/**
 * Prefers an address that other machines can reach, and then this node's.
 * @param {'nbd' | 'nfs' | 's3'} protocol
 */
export function endpoint(protocol) {
  const rows = endpoints().toSorted((a, b) => a.node.localeCompare(b.node));
  const addresses = [rows.find(row => row.node === session.user?.node), ...rows].flatMap(row => row?.[protocol] ?? []);
  return addresses.find(address => !isLoopback(address)) ?? addresses.at(0);
}

/**
 * The address from which a volume can be mounted. A client that connects to loopback comes from loopback.
 * @param {string[]} networks Those of its exports.
 */
export function nfsEndpoint(networks) {
  const address = endpoint('nfs');
  if (address && !isLoopback(address) && networks.some(network => !/^(127\.|::1$)/.test(network))) return address;
  if (!networks.some(network => /^(127\.|::1$|0\.0\.0\.0\/0$|::\/0$)/.test(network))) return undefined;
  const rows = endpoints().filter(row => row.nfs_loopback);
  return (rows.find(row => row.node === session.user?.node) ?? rows.at(0))?.nfs_loopback ?? undefined;
}

/** @param {'nbd' | 'nvme' | 'nfs' | 's3'} protocol Whether its setting would open it to other machines. */
export const canOpen = protocol => endpoints().some(row => row.by_setting?.includes(protocol));

/** The consoles of other nodes. Going there takes the token along, so loopback counts only if the browser is local. */
export function otherConsoles() {
  const isLocal = endpoints().some(row => row.console === location.origin);
  return endpoints()
    .filter(row => row.node !== session.user?.node && row.console && (isLocal || !isLoopback(row.console)))
    .map(row => ({ node: row.node, open: () => location.assign(`${row.console}/#${session.token}${location.hash.slice(1)}`) }))
    .sort((a, b) => a.node.localeCompare(b.node));
}
