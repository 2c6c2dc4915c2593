'use strict';
/** Gives a command a button that copies it. If the clipboard is unavailable, the button selects the command. */
function addCopyButton(command) {
  const button = Object.assign(document.createElement('button'), { type: 'button', textContent: 'Copy' });
  command.after(button);
  button.addEventListener('click', async () => {
    try {
      await navigator.clipboard.writeText(command.textContent);
      button.textContent = 'Copied';
    } catch {
      getSelection().selectAllChildren(command);
      button.textContent = 'Selected';
    }
    setTimeout(() => { button.textContent = 'Copy'; }, 1500);
  });
}

document.querySelectorAll('.rerun code').forEach(addCopyButton);
