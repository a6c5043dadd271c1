package main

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
	"unicode/utf8"

	"al.essio.dev/pkg/shellescape"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"quorate/agent/backup"
	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/console"
	"quorate/internal/textfile"
)

// snapshotLimit is ample for a store of hundreds of megabytes.
const snapshotLimit = 10 * time.Minute

func (c *cli) snapshotCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "snapshot", Short: "save, inspect or restore a cluster backup"}
	cmd.AddCommand(c.snapshotSaveCmd(), c.snapshotInspectCmd(), c.snapshotRestoreCmd())
	return cmd
}

func (c *cli) snapshotSaveCmd() *cobra.Command {
	var dir, passFile string
	var keep int
	cmd := &cobra.Command{Use: "save {FILE | --dir DIR}",
		Short: "save generations, overrides and settings to an encrypted file",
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
			pass, err := c.passphrase(passFile, true)
			if err != nil {
				return err
			}
			ctx, cl, done := c.client(cmd.Context(), snapshotLimit)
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
			tmp, head, err := sealInto(into, lines, pass)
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
				if err := forgetBackups(dir, head.Cluster.Name, keep); err != nil {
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
	f.StringVar(&dir, "dir", "",
		"write a timestamped file to `DIR`, and delete older backups there (see --keep)")
	f.IntVar(&keep, "keep", 30, "with --dir: number of backups of this cluster to keep")
	passphraseFlag(cmd, &passFile)
	return cmd
}

func passphraseFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "passphrase-file", "",
		"read the passphrase from the first line of `FILE` instead of prompting")
}

func unconfirmed(h backup.Head) string {
	return "taken without cluster quorum from the data on " + h.By + "; other members may have had newer data"
}

// sealInto writes a backup to a new file of a directory.
func sealInto(dir string, lines io.Reader, pass string) (path string, h backup.Head, err error) {
	f, err := os.CreateTemp(dir, ".snapshot-*") // for its owner only
	if err != nil {
		return "", h, err
	}
	h, err = backup.Seal(f, lines, pass)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", h, errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), h, nil
}

// backupName sorts by time.
func backupName(cluster string, at time.Time) string {
	return cluster + "-" + at.UTC().Format(backupTime) + ".age"
}

const backupTime = "20060102T150405Z"

// forgetBackups removes all but the newest files that backupName has named.
func forgetBackups(dir, cluster string, keep int) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool {
		at, ok := strings.CutPrefix(strings.TrimSuffix(e.Name(), ".age"), cluster+"-")
		t, err := time.Parse(backupTime, at)
		return !ok || err != nil || backupName(cluster, t) != e.Name()
	})
	for _, e := range entries[:max(0, len(entries)-keep)] { // by name, so by age
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// passphrase is that of a backup, see secretWord.
func (c *cli) passphrase(file string, isNew bool) (string, error) {
	return c.secretWord("passphrase", " of the backup", "--passphrase-file", file, isNew)
}

// secretWord reads one from a file, or asks on the terminal, twice for a new one.
func (c *cli) secretWord(what, of, flag, file string, isNew bool) (string, error) {
	if file != "" {
		info, err := os.Stat(file)
		if err != nil {
			return "", console.Usagef("%s: %v", flag, err)
		}
		if info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
			return "", &api.Error{Code: api.CodeUsage, Message: "other users can read " + file,
				Hint: "chmod 600 " + shellescape.Quote(file)}
		}
		b, err := os.ReadFile(file)
		pass := textfile.FirstLine(b)
		if err != nil || strings.TrimSpace(pass) == "" {
			return "", console.Usagef("%s %s: no %s on the first line of the file (%v)",
				flag, file, what, err)
		}
		line, _, _ := strings.Cut(string(b), "\n")
		c.undecodedPass = strings.TrimRight(line, "\r")
		return pass, longEnough(what, pass, isNew)
	}
	in, ok := c.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return "", console.Usagef("no terminal to prompt for the %s: use %s FILE", what, flag)
	}
	ask := func(what string) (string, error) {
		console.Say(c.Err, "%s: ", what)
		b, err := term.ReadPassword(int(in.Fd()))
		console.Say(c.Err, "\n")
		return string(b), err
	}
	pass, err := ask(what + of)
	if err != nil || pass == "" {
		return "", console.Usagef("no %s was entered", what)
	}
	if err := longEnough(what, pass, isNew); err != nil {
		return "", err
	}
	if isNew {
		if again, err := ask("again"); err != nil || again != pass {
			return "", console.Usagef("the two passphrases differ; nothing was written")
		}
	}
	return pass, nil
}

// minSecret is the least length of a new passphrase: who has the file can try as many as he likes.
const minSecret = 12

func longEnough(what, word string, isNew bool) error {
	if n := utf8.RuneCountInString(word); isNew && n < minSecret {
		return console.Usagef("the %s has %d characters but needs at least %d: anyone who gets the file "+
			"can guess a short passphrase",
			what, n, minSecret)
	}
	return nil
}

// openBackup reads a whole file, or says what is wrong with it.
func (c *cli) openBackup(file, passFile string) (*backup.Backup, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, console.Usagef("%v", err)
	}
	defer f.Close()
	pass, err := c.passphrase(passFile, false)
	if err != nil {
		return nil, err
	}
	b, err := backup.Open(bufio.NewReader(f), pass)
	if err != nil && c.undecodedPass != "" && c.undecodedPass != pass {
		if _, serr := f.Seek(0, io.SeekStart); serr == nil {
			if old, oerr := backup.Open(bufio.NewReader(f), c.undecodedPass); oerr == nil {
				return old, nil
			}
		}
	}
	if err != nil {
		e := api.AsError(err)
		e.Message = file + ": " + e.Message
		return nil, e
	}
	return b, nil
}

func (c *cli) snapshotInspectCmd() *cobra.Command {
	var passFile string
	cmd := &cobra.Command{Use: "inspect FILE", Short: "verify a backup and describe its contents",
		Args: console.OneArg("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			b, err := c.openBackup(args[0], passFile)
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
	passphraseFlag(cmd, &passFile)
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
			active = fmt.Sprintf("%d is active", p.Number)
		}
	}
	console.Say(w, "cluster      %s\ntaken        %s on %s (%s)\nrevision     %d\ngenerations  %d, %s\nmembers      %s\n",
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

func (c *cli) snapshotRestoreCmd() *cobra.Command {
	var o enroll.InitOptions
	var etcd etcdFlags
	var passFile string
	var unrestricted bool
	cmd := &cobra.Command{Use: "restore FILE --address IP[:PORT]",
		Short: "create a new cluster from a backup, starting with this host",
		Args:  console.OneArg("FILE"),
		Long: `Create a new cluster from a backup, with this host as its first director. Join
the other directors with the printed token, using the names that appear in the
configuration.

Generations, settings, users, real server overrides and drains are restored. A
drain applies to the director that joins under the drained name. Manual
failovers, join tokens and the old directors' keys are not restored. The command
lists everything that it leaves out, and why.

The restore is refused while any member of the old cluster responds. An old
member that returns later does not belong to the new cluster, and
"clusterctl status" reports this on both sides.

The new cluster uses the built-in store unless you give --etcd, regardless of
what the old cluster used.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.Address == "" {
				return console.Usagef("snapshot restore: --address is required: the address at which other "+
					"directors reach this host, for example 10.0.0.1:%s", identity.DefaultPort)
			}
			var err error
			if o.Etcd, err = c.access(&etcd); err != nil {
				return err
			}
			if o.Backup, err = c.openBackup(args[0], passFile); err != nil {
				return err
			}
			o.Address, o.Now, o.Policy = identity.WithPort(o.Address), time.Now(), !unrestricted
			var next func() string
			o.StateDir, next = c.stateDir(cmd, o.StateDir)
			res, err := enroll.Init(o)
			if err != nil {
				return err
			}
			plan := o.Backup.Plan(o.Now)
			if c.Output == "table" {
				showBackup(c.Out, o.Backup)
				showItems(c.Out, "restored", plan.Restored)
				showItems(c.Out, "left out", plan.LeftOut)
				console.Say(c.Out, "\n")
			}
			c.sayUnfit(res.Unfit)
			return c.sayMade(res, o, next(), &plan)
		}}
	hostFlags(cmd, &o.Name, &o.Address, &o.StateDir)
	unrestrictedFlag(cmd, &unrestricted)
	cmd.Flags().IntVar(&o.Uses, "uses", 1,
		"number of additional directors that can join with the printed token")
	cmd.Flags().BoolVar(&o.Force, "force", false,
		"restore even if members of the old cluster are running; safe only if the two clusters share no "+
			"network")
	etcd.add(cmd.Flags())
	passphraseFlag(cmd, &passFile)
	return cmd
}

// sayUnfit tells why the restored configuration would not serve everything on this host.
func (c *cli) sayUnfit(ds config.Diagnostics) {
	if len(ds) == 0 {
		return
	}
	console.Say(c.Err, "parts of the restored configuration cannot run on this host:\n")
	for _, d := range ds {
		console.Say(c.Err, "! %s\n  -> %s\n", console.Clean(d.String()), console.Clean(d.Hint))
	}
	console.Say(c.Err, "Fix these problems before you start clusterd. If the configuration must change, "+
		"start clusterd and push a corrected file. A push works even while this is the only "+
		"director.\n  clusterctl get --show-secrets >keepalived.conf; $EDITOR keepalived.conf; "+
		"clusterctl push keepalived.conf\n\n")
}
