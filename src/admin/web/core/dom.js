// Views describe the page with h(), and redraw() patches the document to match. Patching keeps the focus,
// the selection and what the user has typed. Strings only ever become text nodes and attribute values.

/**
 * @typedef {{tag: string, props: Props, children: (Tree | string)[]}} Tree
 * @typedef {Tree | string | number | false | null | undefined} Leaf
 * @typedef {Leaf | Leaf[]} Child
 * @typedef {(event: Event & {target: HTMLInputElement}) => unknown} Handler
 * @typedef {Record<string, string | number | boolean | null | undefined | Handler>} Props
 *   Attributes, `on…` handlers and `--…` CSS variables. An element whose `key` changes is replaced.
 */

const SVG_TAGS = new Set(['svg', 'path']);

/** @type {WeakMap<Node, Tree>} */
const drawn = new WeakMap();
/** @type {() => Leaf[]} */
let rootView = () => [];
let isScheduled = false;

/**
 * @param {string} selector A tag and its classes, such as `p.muted`.
 * @param {Props} [props]
 * @param {...Child} children An absent child keeps its place, so that its siblings do not move.
 * @returns {Tree}
 */
export function h(selector, props = {}, ...children) {
  const [tag, ...classes] = selector.split('.');
  return {
    tag,
    props: { ...props, class: [...classes, props.class].filter(Boolean).join(' ') || null },
    children: children.flat().map(child => typeof child === 'number' ? String(child) : child || ''),
  };
}

/** @type {(element: HTMLElement | SVGElement, name: string, value: Props[string]) => void} */
function setProp(element, name, value) {
  if (name.startsWith('on')) Reflect.set(element, name, value);
  else if (name.startsWith('--')) element.style.setProperty(name, String(value ?? ''));
  else if ((value ?? false) === false) element.removeAttribute(name);
  else if (name !== 'key') element.setAttribute(name, value === true ? '' : String(value));
}

/** @type {(tag: string) => HTMLElement | SVGElement} */
const create = tag => SVG_TAGS.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);

/**
 * Returns `node`, updated, or its replacement.
 * @type {(node: Node | undefined, tree: Tree | string) => Node}
 */
function patch(node, tree) {
  if (typeof tree === 'string') return node instanceof Text && node.data === tree ? node : new Text(tree);

  const old = node && drawn.get(node);
  const isSame = old?.tag === tree.tag && old.props.key === tree.props.key;
  const element = isSame ? /** @type {HTMLElement} */ (node) : create(tree.tag);
  const oldProps = isSame ? old.props : {};
  for (const name of Object.keys({ ...oldProps, ...tree.props })) {
    if (oldProps[name] !== tree.props[name]) setProp(element, name, tree.props[name]);
  }
  patchChildren(element, tree);
  drawn.set(element, tree);
  return element;
}

/** @type {(parent: Element, tree: Tree) => void} */
function patchChildren(parent, { children }) {
  // Browser extensions, such as password managers, add elements of their own.
  const nodes = [...parent.childNodes].filter(node => node instanceof Text || drawn.has(node));
  children.forEach((child, index) => {
    const node = patch(nodes[index], child);
    if (!nodes[index]) parent.append(node);
    else if (node !== nodes[index]) nodes[index].replaceWith(node);
  });
  nodes.slice(children.length).forEach(node => node.remove());
}

export function redraw() {
  if (isScheduled) return;
  isScheduled = true;
  queueMicrotask(() => {
    isScheduled = false;
    patchChildren(document.body, h('body', {}, rootView()));
  });
}

/** @param {() => Leaf[]} view */
export function mount(view) {
  rootView = view;
  redraw();
}
