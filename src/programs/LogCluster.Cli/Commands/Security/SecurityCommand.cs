using System.CommandLine;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Security;

/// <summary><c>logctl security init</c>: writes the files of a <see cref="SecureCluster"/>.</summary>
internal static class SecurityCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("security", "Set up TLS, authentication and ACLs for a new cluster.", "logctl security init secure") { Init(common) };

    private static LogctlCommand Init(CommonOptions common)
    {
        var directory = new Argument<string>("directory") { Description = "The output directory, which must be new or empty." };
        var hosts = Parameter.WithValue<string>("--hosts", "HOST,...", "The host name or IP address of each node.").ByDefault("localhost");
        var port = Parameter
            .WithValue<int>("--port", "PORT", "The client port. Nodes use the next two ports, and metrics use PORT+372.")
            .ByDefault(Bootstrap.DefaultPort);
        var debian = new Option<bool>("--debian")
        {
            Description = "Use the Debian package's paths: /etc/logcluster for configuration, and /var/lib/logcluster for data.",
        };
        return new LogctlCommand(
            "init",
            "Generate a CA, certificates, an admin user, and configuration files for new nodes and their clients.",
            "logctl security init secure",
            "logctl security init secure --hosts node1,node2,node3"
        )
        {
            directory,
            hosts,
            port,
            debian,
        }.WithChange(common, context =>
        {
            const int PortMax = ushort.MaxValue - SecureCluster.MetricsPortOffset;
            if (context.Get(port) is < 1 or > PortMax)
                throw new WrongCommandLineException($"--port must be between 1 and {PortMax}.");
            var root = Path.GetFullPath(Path.Combine(".", context.Get(directory)));
            var cluster = new SecureCluster(root, ParseHosts(context.Get(hosts)!), context.Get(port), context.Get(debian));
            if (Directory.Exists(root) && Directory.EnumerateFileSystemEntries(root).Any())
                throw new LogctlException($"{root} is not empty, and this command never overwrites files. Specify a new directory.");
            if (context.OnlyPreviews($"write the certificates and configuration of a new cluster to {root}"))
                return Task.CompletedTask;
            using (var rows = context.Rows("file", "purpose"))
            {
                foreach (var file in cluster.MakeFiles())
                {
                    Write(Path.Combine(root, file.Name), file);
                    rows.Write(file.Name, file.Purpose);
                }
            }

            context.Output.Flush();
            CommandContext.Errors.WriteLine(
                $"""

                {HowToStart(root, context.Get(debian))}
                  logctl -b {cluster.Bootstrap} --command-config {Path.Combine(root, "admin.properties")} health
                """
            );
            return Task.CompletedTask;
        });
    }

    private static string HowToStart(string root, bool isForDebian) =>
        isForDebian
            ? $"""
                Give each node ca.pem and the files of its own directory. Start the nodes, and use the cluster:
                  sudo install -g logcluster -m 640 -t {SecureCluster.DebianConfiguration} {root}/ca.pem {root}/node-1/*
                  sudo systemctl enable --now logcluster
                """
            : $"""
                The service of the Debian package cannot use these files: --debian writes others for it.
                Each node needs ca.pem and its own directory, at the same path as here. Start the nodes, and use the cluster:
                  logcluster {Path.Combine(root, "node-1/server.properties")}
                """;

    private static string[] ParseHosts(string text)
    {
        var hosts = Array.ConvertAll(text.Split(','), host => host.Trim(' ', '[', ']'));
        if (Array.Find(hosts, host => Uri.CheckHostName(host) == UriHostNameType.Unknown) is { } wrong)
            throw new WrongCommandLineException($"--hosts: '{wrong}' is not a host name or IP address.");
        return hosts.Distinct(StringComparer.OrdinalIgnoreCase).Count() == hosts.Length
            ? hosts
            : throw new WrongCommandLineException("--hosts lists a host twice. On one machine use 127.0.0.1,127.0.0.2,127.0.0.3.");
    }

    private static void Write(string path, ClusterFile file)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        using var writer = new StreamWriter(file.IsPublic ? new FileStream(path, FileMode.CreateNew) : PrivateFile.Create(path));
        writer.Write($"{file.Content}\n");
    }
}
