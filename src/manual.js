// Points the links and pictures of a page in `docs` at their places in rustdoc's HTML.
// A build script could do that too, but each edit of a page would then rebuild the library.
{
  const page = document.currentScript.parentElement;
  for (const link of page.querySelectorAll("a[href]")) {
    const [, file, anchor] = link.getAttribute("href").match(/^([^#]*)(.*)/);
    const module = file.match(/^([a-z_/]+)\.(md|rs|sh|yml)$/);
    if (module) {
      link.setAttribute("href", `../${module[1]}/index.html${anchor}`);
    } else if (file && !file.includes("://")) {
      const path = `docs/${file}`.replace("docs/../", "");
      link.replaceWith(...link.childNodes, ` (${path} in the crate's source)`);
    }
  }
  for (const picture of page.querySelectorAll("img")) {
    const text = document.getElementById(picture.getAttribute("src")).textContent;
    picture.src = `data:image/svg+xml,${encodeURIComponent(text)}`;
  }
}
