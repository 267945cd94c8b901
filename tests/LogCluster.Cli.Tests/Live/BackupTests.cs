using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>The faults of a backup in a directory. The page about backups runs the usual way.</summary>
public sealed class BackupTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    [Fact]
    public async Task The_tools_say_what_is_missing_and_what_is_damaged()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create hurt sound");
        await logctl.LinesAsync("produce hurt", "a\n");
        (await logctl.RunAsync("backup status")).Failed(1, "There is no backup");
        (await logctl.RunAsync("restore topic hurt")).Failed(1, "this cluster has no backup");
        (await logctl.RunAsync($"backup start {_directory.Path}/none")).Failed(1, "Cannot back up");
        (await logctl.RunAsync($"backup start {_directory.Path} --lag soon")).Failed(2, "use a duration");

        await logctl.LinesAsync($"backup start {_directory.Path} --lag 1d");
        await logctl.LinesAsync("backup now");
        Assert.Equal(["hurt ok", "sound ok"], await logctl.ColumnsAsync("backup status", "topic", "state"));
        Assert.Contains("you can restore it", $"{await logctl.RunAsync("topics delete hurt")}", StringComparison.Ordinal);
        (await logctl.RunAsync("restore topic hurt --execute")).Failed(1, "never overwrites");
        (await logctl.RunAsync("restore topic other")).Failed(1, "has no topic other");

        var times = await logctl.ColumnsAsync("backup list", "time");
        await logctl.LinesAsync("topics delete sound --execute");
        await logctl.LinesAsync("topics create sound");
        (await logctl.RunAsync($"restore all --at {times[^1]} --execute")).EndedWith(1);
        await logctl.LinesAsync($"restore all --at {times[^1]} --except s* --execute");
        Assert.Contains(times[0], await logctl.ColumnsAsync($"backup list {_directory.Path}", "time"), StringComparer.Ordinal);

        await logctl.LinesAsync("backup stop");
        (await logctl.RunAsync($"backup start {_directory.Path} --keep 1m")).Failed(1, "add --delete-older");

        await node.KillAsync();
        var pack = Assert.Single(Directory.GetFiles(_directory.Path, "*.pack", SearchOption.AllDirectories));
        await File.WriteAllTextAsync(pack, "rot");
        var verified = (await logctl.RunAsync($"backup verify {_directory.Path} --output jsonl")).EndedWith(1);
        Assert.Equal(["damaged", "ok"], verified.Objects.Select(row => $"{row.GetProperty("result")}"), StringComparer.Ordinal);
        Assert.Contains(Path.GetFileName(pack), verified.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_commands_fail_while_the_last_copy_of_a_deleted_topic_is_damaged()
    {
        const string Words = "last backup of the deleted orders";
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create orders");
        await logctl.LinesAsync("produce orders", "a\n");
        await logctl.LinesAsync($"backup start {_directory.Path}");
        await logctl.LinesAsync("backup now");
        await logctl.LinesAsync("topics delete orders --execute");
        await File.WriteAllTextAsync(Assert.Single(Directory.GetFiles(_directory.Path, "*.pack", SearchOption.AllDirectories)), "rot");

        Assert.Contains(Words, (await logctl.RunAsync("backup now")).EndedWith(1).Errors, StringComparison.Ordinal);
        Assert.Contains("deleted, damaged", $"{(await logctl.RunAsync("backup status")).EndedWith(1)}", StringComparison.Ordinal);
        Assert.Contains(Words, $"{await logctl.RunAsync("health")}", StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_status_fails_for_a_problem_before_the_backup_is_late()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create orders");
        await logctl.LinesAsync($"backup start {_directory.Path} --include orders --lag 1d");
        await logctl.LinesAsync("backup now");
        await logctl.LinesAsync("backup status");

        await logctl.LinesAsync("config alter broker --set logcluster.backup.topics.include=mistyped");
        await logctl.RunAsync("backup now");
        Assert.Contains("select no topic", $"{(await logctl.RunAsync("backup status")).EndedWith(1)}", StringComparison.Ordinal);
    }

    public void Dispose() => _directory.Dispose();
}
