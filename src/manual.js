// Points the links and pictures of a page in `docs` at their places in rustdoc's HTML.
// A build script could do that too, but each edit of a page would then rebuild the library.
{
  const page = document.currentScript.parentElement;
  const base = `file:///docs/${document.currentScript.dataset.file}`;
  // Returns the path of a link's target from the top folder of the crate.
  const resolve = (file) => new URL(file, base).pathname.slice(1);
  for (const link of page.querySelectorAll("a[href]")) {
    const [, file, anchor] = link.getAttribute("href").match(/^([^#]*)(.*)/);
    if (!file || file.includes("://")) {
      continue;
    }
    const path = resolve(file);
    // The pages of `reference` are modules beside the others.
    const module = path.match(/^docs\/(?:reference\/)?([a-z_/]+)\.(md|py|rs|sh|yml)$/);
    if (module) {
      link.setAttribute("href", `../${module[1]}/index.html${anchor}`);
    } else {
      link.replaceWith(...link.childNodes, ` (${path} in the crate's source)`);
    }
  }
  for (const picture of page.querySelectorAll("img")) {
    const id = resolve(picture.getAttribute("src")).replace("docs/", "");
    const text = document.getElementById(id).textContent;
    picture.src = `data:image/svg+xml,${encodeURIComponent(text)}`;
  }
}
