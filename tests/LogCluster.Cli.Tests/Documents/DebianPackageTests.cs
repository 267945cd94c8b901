using LogCluster.Cli.Tests.Support;
using LogCluster.Harness.Clients;

namespace LogCluster.Cli.Tests.Documents;

/// <summary>The scripts and the unit of the package, below a temporary root, and the configurations that its service must start.</summary>
public sealed class DebianPackageTests : IDisposable
{
    private const string Data = "/var/lib/logcluster";

    private static readonly string Packaging = Path.Combine(Repository.Root, "src/packaging");

    private readonly TemporaryDirectory _root = new();

    [Theory]
    [InlineData("700")]
    [InlineData("750")]
    [InlineData("755")]
    public async Task The_data_directory_is_private_and_no_upgrade_opens_it(string mode)
    {
        var script = $"""
            mkdir etc; echo "logcluster:x:$(id -u):$(id -g)::{Data}:" >etc/passwd
            export DPKG_ROOT="$PWD" DPKG_MAINTSCRIPT_PACKAGE=logcluster
            sh {Packaging}/debian/postinst configure ''; stat -c %a .{Data}
            chmod {mode} .{Data}
            sh {Packaging}/debian/postinst configure 0.11.0; stat -c %a .{Data}
            """;
        Assert.Equal(["700", mode], (await new Logctl().In(_root.Path).RunInShellAsync(script)).Succeeded().Lines);
        Assert.Contains("StateDirectoryMode=0700", await File.ReadAllLinesAsync($"{Packaging}/logcluster.service"));
    }

    [Fact]
    public async Task The_installation_of_tools_waits_for_the_apt_lock_but_not_for_other_errors()
    {
        var script = $"""
            {Packaging}/apt-retry sh -c 'test -e tried && exit; touch tried; echo "E: Could not get lock /x" >&2; exit 100'; echo $?
            {Packaging}/apt-retry false 2>/dev/null || echo failed
            """;
        Assert.Equal(
            ["Waiting up to 15 minutes for apt's lock. Could not get lock /x", "0", "failed"],
            (await new Logctl().In(_root.Path).RunInShellAsync(script)).Succeeded().Lines
        );
    }

    /// <summary>Only deb-systemd-invoke obeys policy-rc.d, and a unit that fails must not leave the package half configured.</summary>
    [Fact]
    public void The_scripts_start_and_stop_the_service_as_the_policy_of_Debian_says() =>
        Assert.All(Directory.GetFiles($"{Packaging}/debian").SelectMany(File.ReadLines).Select(line => line.Trim()), line =>
            Assert.DoesNotMatch(@"^systemctl (?!--system daemon-reload)|^(systemctl|deb-systemd-).*(?<!\|\| true)$", line)
        );

    [Fact]
    public async Task The_configuration_for_several_machines_names_the_data_of_the_package() =>
        Assert.Contains($"log.dirs={Data}", await File.ReadAllLinesAsync(Path.Combine(Repository.Root, "docs/getting-started/install.md")));

    [Fact]
    public async Task A_secure_node_needs_only_the_directories_of_the_package()
    {
        var port = Ports.Free(SecurityFiles.PortOffsets);
        var shell = new Logctl().In(_root.Path);
        await shell.LinesAsync($"security init secure --hosts 127.0.0.1 --port {port} --debian");
        (await shell.RunInShellAsync("install -D -m 640 -t etc secure/ca.pem secure/node-1/* && rm -r secure/node-1")).Succeeded();
        var settings = (await File.ReadAllLinesAsync($"{_root.Path}/etc/server.properties")).Where(line => line is [not '#', ..]).ToList();
        Assert.DoesNotContain(settings, line => line.Contains(_root.Path, StringComparison.Ordinal));
        Assert.Contains($"log.dirs={Data}", settings);

        await using var node = await BrokerProcess.StartAsync([
            .. settings.Select(line =>
                line.Replace("=/etc/logcluster", $"={_root.Path}/etc", StringComparison.Ordinal)
                    .Replace($"={Data}", $"={_root.Path}/var", StringComparison.Ordinal)
            ),
        ]);
        await shell.LinesAsync($"-b 127.0.0.1:{port} --command-config secure/admin.properties topics list");
    }

    [Theory]
    [InlineData("lib", "lib/data")]
    [InlineData("lib/data", "lib")]
    public async Task A_node_starts_no_empty_cluster_beside_the_data_of_its_former_configuration(string former, string wanted)
    {
        Directory.CreateDirectory($"{_root.Path}/{former}");
        _root.Write($"{former}/meta.properties", $"version=1\ncluster.id={BrokerCluster.ClusterId}\nnode.id=1\n");
        string[] settings = [$"log.dirs={_root.Path}/{wanted}", $"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()}"];
        var (exitCode, output, errors) = await new Tool(Executables.Server, [.. NodeProcess.Set(settings)]).TryAsync();
        Assert.NotEqual(0, exitCode);
        Assert.Contains($"Set log.dirs={_root.Path}/{former},", output + errors, StringComparison.Ordinal);
        Assert.Single(Directory.GetFiles(_root.Path, "*", SearchOption.AllDirectories));
    }

    public void Dispose() => _root.Dispose();
}
