using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Directories;

/// <summary>Each place that destroys meets a directory that was swapped, a link, and a file that should not be there.</summary>
public sealed class UnknownFilesTests
{
    private const string Precious = "records that exist nowhere else";

    /// <summary>The names that the node may take over: its temporary files, and the files that it derives from a log.</summary>
    private const string OwnNames =
        @"(\.tmp|\.cleaned|\.swap|\.deleted|index|\.snapshot|-checkpoint|-checksums|append-times|gapless-range|compaction-mark"
        + @"|_cleanshutdown|meta\.properties)$";

    [Fact]
    [Trait("Category", "Slow")]
    public void A_directory_that_is_swapped_before_any_change_stays_untouched()
    {
        foreach (var (index, (step, _)) in Changes().Index())
        {
            using var life = new DirectoryLife();
            var (count, volume) = (0, new List<string>());
            life.Changing = _ =>
            {
                if (count++ == index)
                    volume = SwapForCopy(life);
            };
            Run(life, step);
            RunDisturbed(life, step);
            Assert.Equal(volume, ContentOf(life.Root));
        }
    }

    [Fact]
    public void A_swapped_directory_goes_offline()
    {
        using var life = new DirectoryLife();
        life.Create();
        SwapForCopy(life);
        Assert.Throws<IOException>(life.Directory.WriteCheckpoints);
        Assert.Contains("no longer the directory", life.Directory.Fault?.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_file_that_has_the_name_of_a_new_one_survives(bool isLink)
    {
        foreach (var (step, name) in Changes().Where(change => change.Created is not null).Distinct())
        {
            using var life = new DirectoryLife();
            Run(life, step);
            var path = life.PathOf(name!);
            if (Path.Exists(path))
                continue;
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllText(isLink ? life.Beside("target") : path, Precious);
            if (isLink)
                File.CreateSymbolicLink(path, life.Beside("target"));
            RunDisturbed(life, step);
            if (isLink)
                Assert.Equal((name, Precious), (name, File.ReadAllText(life.Beside("target"))));
            else if (CountPrecious(life) == 0)
                Assert.Matches(OwnNames, name);
        }
    }

    [Theory]
    [InlineData("t-0/notes.tmp", "t-0/export.deleted", "t-0/export.cleaned", "t-0/my.swap", "t-0/search.index")]
    [InlineData("journal-2024", "journal-00000000000000000001-5-copy")]
    [InlineData("t-00/00000000000000000000.log")]
    public void Files_whose_names_resemble_ours_survive(params string[] names)
    {
        using var life = new DirectoryLife();
        life.Create();
        foreach (var path in names.Select(life.PathOf))
        {
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllText(path, Precious);
        }

        Run(life, DirectoryLife.Steps.Count);
        Assert.Equal(names.Length, CountPrecious(life));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Linked_segments_are_read_and_deleting_them_leaves_their_targets(bool isClean)
    {
        using var life = new DirectoryLife();
        life.Create();
        life.AppendSegments(2);
        var bytes = File.ReadAllBytes(life.SegmentAt(0));
        life.Restart(isClean, () => MoveAndLink(life.SegmentAt(0), life.Beside("far"), "../../far"));
        Assert.Equal(0, life.Log.RecoveryReport.BytesTruncated);
        Assert.Equal(4, TestLog.ReadAll(life.Log, 0).Count);
        life.Directory.Delete(DirectoryLife.Partition);
        life.Directory.PurgeDeleted(long.MaxValue);
        Assert.Equal(bytes, File.ReadAllBytes(life.Beside("far")));
    }

    [Theory]
    [InlineData("t-0")]
    [InlineData("t-0/00000000000000000000.log")]
    public void A_log_behind_a_broken_link_is_offline_until_the_target_returns(string name)
    {
        using var life = new DirectoryLife();
        life.Create();
        life.AppendSegments(2);
        life.Restart(isClean: true, () => MoveAndLink(life.PathOf(name), life.Beside("unmounted"), life.Beside("far")));
        Assert.IsAssignableFrom<IOException>(life.Directory.OpenFailureOf(DirectoryLife.Partition));
        life.Restart(isClean: true, () => Directory.Move(life.Beside("unmounted"), life.Beside("far")));
        Assert.Equal(4, TestLog.ReadAll(life.Log, 0).Count);
    }

    [Fact]
    public void A_log_that_was_offline_for_one_start_keeps_its_checkpoints_and_gets_its_recovery()
    {
        using var life = new DirectoryLife();
        life.Create();
        life.AppendSegments(2);
        life.Log.Retention.AdvanceLogStartOffset(1);
        life.Directory.WriteCheckpoints();
        life.Restart(isClean: false, () => MoveAndLink(life.SegmentAt(0), life.Beside("unmounted"), life.Beside("far")));
        life.Restart(isClean: true, () => Directory.Move(life.Beside("unmounted"), life.Beside("far")));
        Assert.Equal((1, false), (life.Log.LogStartOffset, life.Directory.WasCleanlyClosed));
    }

    [Fact]
    public void A_swapped_directory_goes_offline_without_a_change()
    {
        using var life = new DirectoryLife();
        life.Create();
        SwapForCopy(life);
        Assert.False(life.Directory.HasFreeSpace);
        Assert.NotNull(life.Directory.Fault);
    }

    [Fact]
    public void Probes_at_the_same_time_fail_no_sound_directory()
    {
        using var life = new DirectoryLife();
        var disk = new WatchedDisk(PosixDisk.Instance, _ => { }) { ProbedDirectory = life.Root };
        File.WriteAllText(life.PathOf("taken"), Precious);
        Action refused = () => Assert.Throws<IOException>(() => disk.Open(life.PathOf("taken"), DiskOpen.CreateNew));
        PosixDisk.Instance.RunInParallel([.. Enumerable.Repeat(refused, 2_000)], threadsMax: 8);
        Assert.Null(disk.Fault);
    }

    [Fact]
    public void One_flush_does_not_count_for_a_linked_segment()
    {
        using var life = new DirectoryLife();
        life.Create();
        life.Restart(isClean: true, () => MoveAndLink(life.SegmentAt(0), life.Beside("far"), "../../far"));
        var disk = new PosixDisk();
        disk.Stat(life.SegmentAt(0));
        Assert.False(disk.TryFlushAll(life.Root));
    }

    [Fact]
    public void One_flush_does_not_count_for_a_log_on_another_file_system()
    {
        using var life = new DirectoryLife();
        Directory.CreateSymbolicLink(life.PathOf("t-0"), "/proc");
        Assert.False(PosixDisk.Instance.TryFlushAll(life.Root));
    }

    [Fact]
    public void A_repair_deletes_only_the_log_that_it_has_set_aside()
    {
        using var life = new DirectoryLife();
        life.Create();
        life.Directory.MarkStray(DirectoryLife.Partition);
        var older = Assert.Single(Directory.GetDirectories(life.Root));
        life.Create();
        life.Directory.MarkStray(DirectoryLife.Partition);
        life.Directory.DeleteLatestStray(DirectoryLife.Partition);
        life.Directory.PurgeDeleted(0);
        Assert.Equal([older], Directory.GetDirectories(life.Root));
    }

    /// <summary>All changes of an undisturbed run.</summary>
    private static List<(int Step, string? Created)> Changes()
    {
        var changes = new List<(int Step, string? Created)>();
        using var life = new DirectoryLife();
        foreach (var (index, step) in DirectoryLife.Steps.Index())
        {
            life.Changing = created => changes.Add((index, created));
            step(life);
        }

        Assert.All([".log.swap", ".log.deleted", ".log.tmp", ".log.truncated", ".log.damaged", ".txnindex", "journal-", "-delete"], part =>
            Assert.Contains(changes, change => change.Created?.Contains(part, StringComparison.Ordinal) == true)
        );
        return changes;
    }

    private static void Run(DirectoryLife life, int stepCount)
    {
        foreach (var step in DirectoryLife.Steps.Take(stepCount))
            step(life);
    }

    /// <summary>The step may refuse its work.</summary>
    private static void RunDisturbed(DirectoryLife life, int step)
    {
        if (Record.Exception(() => DirectoryLife.Steps[step](life)) is { } fault)
            Assert.True(fault is IOException, fault.ToString());
    }

    private static void MoveAndLink(string path, string movedTo, string linkedTo)
    {
        Directory.Move(path, movedTo);
        File.CreateSymbolicLink(path, linkedTo);
    }

    /// <summary>Does what a mount does: the path leads to other files of the same names, and open files stay the old ones.</summary>
    private static List<string> SwapForCopy(DirectoryLife life)
    {
        var names = Directory.GetFileSystemEntries(life.Root, "*", SearchOption.AllDirectories).ToLookup(Directory.Exists);
        Directory.Move(life.Root, life.Beside("hidden"));
        foreach (var directory in names[true].Append(life.Root))
            Directory.CreateDirectory(directory);
        foreach (var file in names[false])
            File.WriteAllText(file, Precious);
        return ContentOf(life.Root);
    }

    private static int CountPrecious(DirectoryLife life) =>
        ContentOf(life.Root).Count(entry => entry.EndsWith($": {Precious}", StringComparison.Ordinal));

    private static List<string> ContentOf(string root) =>
        [
            .. Directory
                .GetFileSystemEntries(root, "*", SearchOption.AllDirectories)
                .Order(StringComparer.Ordinal)
                .Select(path => new FileInfo(path) is { Exists: true, Length: > 0 } ? $"{path}: {File.ReadAllText(path)}" : path),
        ];
}
