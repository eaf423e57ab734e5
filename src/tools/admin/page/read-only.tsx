/** Says why the page has no buttons that change the cluster. */
export const ReadOnly = () => (
  <p class="soft read-only">
    This page is read-only. To change the cluster, use <code>beamish dashboard --write</code> or the node
    option <code>{'admin: { write: true }'}</code>.
  </p>
);
