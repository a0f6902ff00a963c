// The script of the pages that ask for a login.

const form = document.querySelector("form");
if (form?.user.value) form.password.focus();

// After a wrong password, this page is the result of a POST, which Back would ask to repeat.
history.replaceState(null, "", location.href);

// After a link from another site, the browser withholds the session's cookie, which is
// SameSite=Strict. It sends the cookie with this page's own requests.
const session = await fetch("api/session").catch(() => null);
if (session?.ok && !session.redirected) location.replace(`./${location.hash}`);
