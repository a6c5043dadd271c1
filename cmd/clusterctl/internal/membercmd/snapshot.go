package membercmd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"quorate/agent/backup"
	"quorate/api"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/config"
	"quorate/internal/base/userfile"
	"quorate/internal/program/console"
)

// snapshotTimeout is ample for a store of hundreds of megabytes.
const snapshotTimeout = 10 * time.Minute

func Snapshot(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{Use: "snapshot", Short: "save, inspect or restore a cluster backup",
		SuggestFor: []string{"backup", "restore"}}
	cmd.AddCommand(snapshotSaveCmd(c), snapshotInspectCmd(c), snapshotRestoreCmd(c))
	return cmd
}

func snapshotSaveCmd(c *cli.Session) *cobra.Command {
	var dir, passFile string
	var keep int
	cmd := &cobra.Command{Use: "save {FILE | --dir DIR}",
		Short: "save an encrypted backup of the cluster",
		Args:  console.OneArgAtMost("FILE"),
		Long: `Write the whole cluster store to one backup file. Configurations contain
passwords, so the file is encrypted with a passphrase. Store the passphrase
separately: the backup cannot be read without it.

Any director can save a backup. Without cluster quorum, the backup contains this
director's local data and is marked accordingly.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 1) == (dir != "") {
				return console.Usagef("snapshot save: give either FILE or --dir")
			}
			if keep < 1 {
				return console.Usagef("snapshot save: --keep %d: must be at least 1", keep)
			}
			pass, err := backupPassphrase(c, passFile, true)
			if err != nil {
				return err
			}
			ctx, cl, done := c.Client(cmd.Context(), snapshotTimeout)
			defer done()
			lines, err := cl.Snapshot(ctx)
			if err != nil {
				return err
			}
			defer lines.Close()
			into := dir
			if dir == "" {
				into = filepath.Dir(args[0])
			} else if err := os.MkdirAll(dir, 0o700); err != nil {
				return err
			}
			tmp, head, err := sealInto(into, lines, pass.Text)
			if err != nil {
				return fmt.Errorf("snapshot save: %w", err)
			}
			file := strings.Join(args, "")
			if dir != "" {
				file = filepath.Join(dir, backupName(head.Cluster.Name, head.Time))
			}
			if err := os.Rename(tmp, file); err != nil {
				return errors.Join(err, os.Remove(tmp))
			}
			if dir != "" {
				if err := pruneBackups(dir, head.Cluster.Name, keep); err != nil {
					return err
				}
			}
			return c.Print(map[string]any{"file": file, "backup": head}, func(w io.Writer) {
				console.Say(w, "saved %s: revision %d of cluster %s\n", file, head.Rev, head.Cluster.Name)
				if !head.Confirmed {
					console.Say(c.Err, "%s\n", unconfirmed(head))
				}
			})
		}}
	f := cmd.Flags()
	f.StringVar(&dir, "dir", "", "write a timestamped file to `DIR`, and delete older backups there (see --keep)")
	f.IntVar(&keep, "keep", 30, "with --dir: number of backups of this cluster to keep")
	cli.PassphraseFlag(cmd, &passFile)
	return cmd
}

func unconfirmed(h backup.Head) string {
	return "this backup was taken on " + h.By + " without cluster quorum, so it may lack the latest changes"
}

// sealInto writes an encrypted backup to a new temporary file in dir.
func sealInto(dir string, lines io.Reader, pass string) (path string, h backup.Head, err error) {
	f, err := os.CreateTemp(dir, ".snapshot-*") // only its owner may read it
	if err != nil {
		return "", h, err
	}
	h, err = backup.Seal(f, lines, pass)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", h, errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), h, nil
}

// backupName returns a file name that sorts by time.
func backupName(cluster string, at time.Time) string {
	return cluster + "-" + at.UTC().Format(backupTime) + ".age"
}

const backupTime = "20060102T150405Z"

// pruneBackups removes all but the newest keep files that backupName has named.
func pruneBackups(dir, cluster string, keep int) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool {
		at, ok := strings.CutPrefix(strings.TrimSuffix(e.Name(), ".age"), cluster+"-")
		t, err := time.Parse(backupTime, at)
		return !ok || err != nil || backupName(cluster, t) != e.Name()
	})
	for _, e := range entries[:max(0, len(entries)-keep)] { // sorted by name, and so by age
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func backupPassphrase(c *cli.Session, file string, isNew bool) (cli.Secret, error) {
	return c.ReadSecret("passphrase", " of the backup", "--passphrase-file", file, isNew)
}

// openBackup decrypts and verifies a whole backup.
func openBackup(c *cli.Session, file, passFile string) (*backup.Backup, error) {
	f, err := userfile.OpenPiped(file, nil)
	if err != nil {
		return nil, console.Usagef("%v", err)
	}
	defer f.Close()
	pass, err := backupPassphrase(c, passFile, false)
	if err != nil {
		return nil, err
	}
	var b *backup.Backup
	if _, err := pass.Try(func(pass string) (err error) {
		b, err = backup.Open(bufio.NewReader(f), pass)
		_, _ = f.Seek(0, io.SeekStart) // for a second attempt, which fails on a pipe
		return err
	}); err != nil {
		e := api.AsError(err)
		e.Message = file + ": " + e.Message
		return nil, e
	}
	return b, nil
}

func snapshotInspectCmd(c *cli.Session) *cobra.Command {
	var passFile string
	cmd := &cobra.Command{Use: "inspect FILE", Short: "verify a backup and describe its contents",
		Args: console.OneArg("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			b, err := openBackup(c, args[0], passFile)
			if err != nil {
				return err
			}
			plan := b.Plan(time.Now())
			return c.Print(struct {
				backup.Head
				backup.Plan
			}{b.Head, plan}, func(w io.Writer) {
				showBackup(w, b)
				if err := b.CheckSchema(); err != nil {
					console.Say(w, "this release cannot restore it: %s\n", console.Clean(api.AsError(err).Message))
					return
				}
				showItems(w, "a restore brings back", plan.Restored)
				showItems(w, "a restore leaves out", plan.LeftOut)
			})
		}}
	cli.PassphraseFlag(cmd, &passFile)
	return cmd
}

func showBackup(w io.Writer, b *backup.Backup) {
	var members []string
	for _, m := range b.Members {
		members = append(members, m.Name+" ("+m.Address+")")
	}
	generations, active := 0, "none is active"
	for _, kv := range b.KVs {
		if strings.HasPrefix(kv.Key, cluster.PrefixGenerations) {
			generations++
		}
		if p, err := cluster.DecodePointer(kv.Value); kv.Key == cluster.KeyActive && err == nil {
			active = fmt.Sprintf("generation %d is active", p.Number)
		}
	}
	console.Say(w, "cluster      %s\ntaken        %s on %s (%s)\nrevision     %d\ngenerations  %d (%s)\nmembers      %s\n",
		b.Cluster.Name, b.Time.Format(time.RFC3339), b.By, b.Version, b.Rev, generations, active,
		strings.Join(members, ", "))
	if !b.Confirmed {
		console.Say(w, "%s\n", unconfirmed(b.Head))
	}
}

// maxNamesShown limits the names printed for one item of a restore plan.
const maxNamesShown = 20

// showItems prints one half of a restore plan.
func showItems(w io.Writer, heading string, items []backup.Item) {
	if len(items) > 0 {
		console.Say(w, "\n%s:\n", heading)
	}
	for _, item := range items {
		line := item.What
		if item.Count > 1 || len(item.Names) > 0 {
			line += fmt.Sprintf(" (%d)", item.Count)
		}
		if item.Note != "" {
			line += ": " + item.Note
		}
		console.Say(w, "  %s\n", console.Clean(line))
		for _, name := range item.Names[:min(len(item.Names), maxNamesShown)] {
			console.Say(w, "    %s\n", console.Clean(name))
		}
		if more := len(item.Names) - maxNamesShown; more > 0 {
			console.Say(w, "    and %d more; to list all: clusterctl snapshot inspect FILE -o json\n", more)
		}
	}
}

func snapshotRestoreCmd(c *cli.Session) *cobra.Command {
	var f clusterFlags
	var passFile string
	cmd := &cobra.Command{Use: "restore FILE --address IP[:PORT]",
		Short: "create a new cluster from a backup, starting with this host",
		Args:  console.OneArg("FILE"),
		Long: `Create a new cluster from a backup, with this host as its first director. Join
the other directors with the printed token, using the names that appear in the
configuration.

Generations, settings, users, real server overrides and drains are restored. A
director that was drained stays drained if it joins under the same name. Manual
failovers, join tokens and the old directors' keys are not restored. The command
lists everything that it leaves out, and why.

The restore is refused while any member of the old cluster responds. An old
member that returns later does not belong to the new cluster, and
"clusterctl status" reports this on both sides.

The new cluster uses the built-in store unless you give --etcd, regardless of
what the old cluster used.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.opts.Address == "" {
				return addressRequired("snapshot restore", "10.0.0.1")
			}
			return createCluster(c, cmd, &f, func() (*backup.Backup, error) { return openBackup(c, args[0], passFile) })
		}}
	f.addFlags(cmd)
	cmd.Flags().BoolVar(&f.opts.Force, "force", false,
		"restore even if members of the old cluster are running; safe only if the two clusters share no "+
			"network")
	cli.PassphraseFlag(cmd, &passFile)
	return cmd
}

// showRestored prints a restore's plan, and the parts of the configuration that cannot run on this host.
func showRestored(c *cli.Session, b *backup.Backup, plan *backup.Plan, ds config.Diagnostics) {
	if c.Output == "table" {
		showBackup(c.Out, b)
		showItems(c.Out, "restored", plan.Restored)
		showItems(c.Out, "not restored", plan.LeftOut)
		console.Say(c.Out, "\n")
	}
	if len(ds) == 0 {
		return
	}
	console.Say(c.Err, "parts of the restored configuration cannot run on this host:\n")
	for _, d := range ds {
		console.Say(c.Err, "! %s\n  -> %s\n", console.Clean(d.String()), console.Clean(d.Hint))
	}
	console.Say(c.Err, "Add any missing interfaces or scripts before you start clusterd. Alternatively, "+
		"start clusterd and push a corrected file. You can push before the other directors have "+
		"joined:\n  clusterctl get --show-secrets >keepalived.conf; $EDITOR keepalived.conf; "+
		"clusterctl push keepalived.conf\n\n")
}
