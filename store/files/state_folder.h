// Where a node's state stands on a volume that others may write.
//
// Kubernetes gives a volume to a group (`fsGroup`): mode 2775, set again at each mount, and on all
// that lies in it. The state, which holds secrets, then has a folder of its own below, "state",
// open to its owner alone. State that stands in the volume itself stays there.
// Threads: as plain functions; they block on the disk.
#ifndef SOTTO_STORE_FILES_STATE_FOLDER_H_
#define SOTTO_STORE_FILES_STATE_FOLDER_H_

#include <string>

namespace sotto {

// For the folder that node.state_dir names: the one that the state stands in. Makes nothing.
std::string StateFolderIn(const std::string& named);

// The URL of a database that was meant to lie in `named` and is not there yet, in `folder`; any
// other as it is.
std::string StoreUrlIn(const std::string& folder, const std::string& named, const std::string& url);

// Takes the group's rights, which a mount has given, away from such a folder of its own and from
// the files and directories below it. Any other folder is left alone.
void CloseStateFolder(const std::string& folder);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_STATE_FOLDER_H_
