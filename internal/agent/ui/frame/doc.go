// Package frame renders the pages of the web UI. It has the sessions, the client of the agent's API, the layout, the
// forms and the live updates.
//
// A page is an entry in the Pages of a package and a template of the same name: {Path: "nodes", …} is served at
// /ui/nodes and rendered by nodes.html with a View. Show reads the API through [Request.Client] and returns the
// template's .Data, so the API decides about permission and validation. One read of Show uses the options of
// [Request.Follow]: when the result of that read changes, the browser updates the page. [Request.FollowAny] waits for
// several reads. A form has method="post" and is sent to the address of its page. Do handles the form and returns the
// [Request.Link] to redirect to, or an error, which is shown above the form. [View.Typed] returns the input of the
// user. Create links with Link, which keeps the partition and the namespace. The browser runs no inline scripts or
// styles; CSS classes are in static/style.css.
package frame
