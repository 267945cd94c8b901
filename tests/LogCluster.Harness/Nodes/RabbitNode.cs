using System.Diagnostics;
using System.Globalization;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Harness.Nodes;

/// <summary>One node of RabbitMQ on loopback, the first with a port mapper. Disposing kills both and deletes the data.</summary>
public sealed class RabbitNode : IAsyncDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("rabbit-").FullName;
    private readonly string _schedulerOptions;
    private readonly RabbitNode _first;
    private readonly Process? _mapper;
    private readonly Process _server;

    /// <param name="port">The port of AMQP, for guest/guest. The node also takes the next two.</param>
    /// <param name="isFrugal">True for one scheduler that never spins, where the speed of RabbitMQ does not matter.</param>
    /// <param name="first">A running node, whose cluster it joins.</param>
    /// <param name="apiPort">The port of the management API of a lone node; null for none.</param>
    public RabbitNode(string executable, int port, bool isFrugal = false, RabbitNode? first = null, int? apiPort = null)
    {
        _schedulerOptions = isFrugal ? " +S 1 +sbwt none +sbwtdcpu none +sbwtdio none" : "";
        Port = port;
        if (apiPort is not null)
        {
            File.WriteAllText($"{_directory}/plugins", "[rabbitmq_management].");
            File.WriteAllText($"{_directory}/rabbitmq.conf", $"management.tcp.ip=127.0.0.1\nmanagement.tcp.port={apiPort}\n");
        }

        _first = first ?? this;
        if (first is null)
            _mapper = Start("epmd");
        else
            Join(first);
        _server = Start(executable);
    }

    /// <summary>
    /// Null if RabbitMQ is not installed. Debian's own folder comes last, but instead of its wrapper, which changes the user.
    /// </summary>
    public static string? Executable =>
        $"{Environment.GetEnvironmentVariable("PATH")}:/usr/lib/rabbitmq/bin"
            .Split(':')
            .Where(folder => folder is not ("/usr/sbin" or "/sbin"))
            .Select(folder => Path.Combine(folder, "rabbitmq-server"))
            .FirstOrDefault(File.Exists);

    public int Port { get; }

    /// <summary>The process of the Erlang machine, which is known after the first connection.</summary>
    public int ProcessId => int.Parse(File.ReadAllText($"{_directory}/pid"), CultureInfo.InvariantCulture);

    private string Name => $"rabbit{Port}@localhost";

    /// <summary>Connects as soon as the node is ready.</summary>
    public async Task<IConnection> ConnectAsync()
    {
        var factory = new ConnectionFactory { HostName = "127.0.0.1", Port = Port };
        IConnection? connection = null;
        try
        {
            await Wait.RetryAsync(
                async () => connection = await factory.CreateConnectionAsync(),
                e => e is BrokerUnreachableException && !_server.HasExited,
                Wait.LongTimeout
            );
            return connection!;
        }
        catch (Exception e) when (e is BrokerUnreachableException or TimeoutException)
        {
            throw new InvalidOperationException($"RabbitMQ did not start: {await File.ReadAllTextAsync($"{_directory}/out")}", e);
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var process in new[] { _server, _mapper }.OfType<Process>())
        {
            process.Kill(entireProcessTree: true);
            await process.WaitForExitAsync();
        }

        _server.Dispose();
        _mapper?.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    private void Join(RabbitNode first)
    {
        File.Copy($"{first._directory}/.erlang.cookie", $"{_directory}/.erlang.cookie");
        File.WriteAllText($"{_directory}/rabbitmq.config", $"[{{rabbit, [{{cluster_nodes, {{['{first.Name}', '{Name}'], disc}}}}]}}].\n");
    }

    /// <summary>In a new session, which gives it a scheduling group apart from its clients.</summary>
    private Process Start(string program) =>
        Process.Start(
            new ProcessStartInfo("setsid", ["sh", "-c", "exec \"$0\" >>\"$HOME/out\" 2>&1 </dev/null", program])
            {
                UseShellExecute = false,
                WorkingDirectory = _directory,
                Environment =
                {
                    ["HOME"] = _directory,
                    ["ERL_EPMD_ADDRESS"] = "127.0.0.1",
                    ["ERL_EPMD_PORT"] = (_first.Port + 2).ToString(CultureInfo.InvariantCulture),
                    ["RABBITMQ_NODENAME"] = Name,
                    ["RABBITMQ_NODE_IP_ADDRESS"] = "127.0.0.1",
                    ["RABBITMQ_NODE_PORT"] = Port.ToString(CultureInfo.InvariantCulture),
                    ["RABBITMQ_DIST_PORT"] = (Port + 1).ToString(CultureInfo.InvariantCulture),
                    ["RABBITMQ_MNESIA_BASE"] = $"{_directory}/data",
                    ["RABBITMQ_LOG_BASE"] = $"{_directory}/log",
                    ["RABBITMQ_PID_FILE"] = $"{_directory}/pid",
                    ["RABBITMQ_ENABLED_PLUGINS_FILE"] = $"{_directory}/plugins",
                    ["RABBITMQ_CONFIG_FILE"] = $"{_directory}/rabbitmq",
                    ["RABBITMQ_CONF_ENV_FILE"] = "/dev/null",
                    ["RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"] = "-kernel inet_dist_use_interface {127,0,0,1}" + _schedulerOptions,
                },
            }
        )!;
}
