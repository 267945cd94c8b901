using LogCluster.Broker;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Server.Configuration;
using LogCluster.Server.Containers;
using LogCluster.Server.Development;
using LogCluster.Server.Http;
using LogCluster.Server.Logging;
using LogCluster.Storage.Disk;

namespace LogCluster.Server;

internal static class Program
{
    public static async Task<int> Main(string[] args)
    {
        FilePermissions.CloseNewFiles();
        var commandLine = CommandLine.TryParse(args, out var fault);
        if (commandLine is null)
        {
            Console.Error.WriteLine(fault);
            return 2;
        }

        switch (commandLine.Command)
        {
            case "help":
                Console.WriteLine(CommandLine.Help);
                return 0;
            case "ready":
                var state = await ReadinessSocket.AskAsync(Container.ReadinessPath);
                Console.WriteLine(state);
                return state == ReadinessSocket.Ready ? 0 : 1;
            case "version":
                Console.WriteLine($"logcluster {ServerVersion.Text}");
                return 0;
        }

        if (commandLine.Command == "serve")
            MachineDefaults.Here.RestartForCollector();
        var dev = commandLine.Dev;
        using var streams = commandLine.Command == "serve" || dev is not null ? new StandardStreams() : null;
        if (dev?.FindConflict() is { } conflict)
        {
            Console.Error.WriteLine(conflict);
            return 1;
        }

        // Setting up the console log takes as long as reading the configuration, so do both at the same time.
        var logging = commandLine.Command == "serve" || dev is { NodeCount: 1 } ? Task.Run(() => new ConsoleLog()) : null;
        var config = Load(commandLine, dev, out fault);
        if (config is not null && dev is not null)
        {
            dev = DevPorts.AddTo(dev, ServerModules.Default.Listeners, config, Console.Out);
            config = Load(commandLine, dev, out fault);
        }

        if (config is null)
        {
            Console.Error.WriteLine(fault);
            return 1;
        }

        config = MachineDefaults.Here.ApplyTo(config);
        if (dev is not null)
            dev = dev with
            {
                HasRabbitLogins = config.UsesRabbitSecurityDefaults,
                HasUsualConsole = dev.SettingsOf(1).Contains($"{NodeConsole.ListenerKey}={config.ConsoleListener}", StringComparer.Ordinal),
            };
        if (logging is not null)
        {
            var log = await logging;
            log.Format = config.LogFormat!;
            streams!.ReportTo(log.Loggers);
            EnvironmentSettings.LogIgnored(Environment.GetEnvironmentVariables(), log.Loggers);
            return await NodeHost.RunAsync(Container.Adapt(config, log.Loggers), log, dev?.Advice);
        }

        if (dev is not null)
        {
            using var signals = new StopSignals();
            var layout = dev with { HttpListener = config.HttpListener };
            return await DevCluster.RunAsync(layout, commandLine.ConfigArguments, signals.First, signals.Second);
        }

        if (commandLine.Key is { } name)
            return OfflineCommand.Run(() =>
                ConfigReference.Explain(name, config)
                ?? throw new BrokerConfigurationException($"Unknown setting {name}. {ConfigReference.Suggest(name)}")
            );

        if (commandLine.Format is { } format)
            return OfflineCommand.Run(() =>
                DirectoryFormatter.Format(config, PosixDisk.Instance, new Random(), Environment.CurrentDirectory, format)
            );
        if (commandLine.Follows)
            return OfflineCommand.Run(() =>
                QuorumRecovery.Follow(config, PosixDisk.Instance, Environment.CurrentDirectory, new Random(), commandLine.IsExecuted)
            );
        if (commandLine.Command == CommandLine.RecoverQuorum)
            return OfflineCommand.Run(() =>
                QuorumRecovery.Run(
                    config,
                    PosixDisk.Instance,
                    Environment.CurrentDirectory,
                    DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(),
                    commandLine.IsExecuted
                )
            );

        try
        {
            config = BrokerNode.Check(config, Environment.CurrentDirectory, ServerModules.Default);
            HttpSide.Check(config);
        }
        catch (BrokerConfigurationException e)
        {
            fault = e.Message;
        }

        foreach (var definition in ConfigTable.Of(ConfigScope.Broker))
        {
            var value = config.Effective(definition.Name);
            var shown = definition.WithoutSecrets(value.Value);
            Console.WriteLine($"{definition.Name}={shown}  # {value.Origin}{(definition.HasEffect ? "" : ", without effect here")}");
        }

        foreach (var (key, value) in config.OfListeners)
            Console.WriteLine($"{key}={ForeignKeys.FindSecurityKey(key)!.WithoutSecrets(value.Value)}  # {value.Origin}");
        foreach (var key in config.Ignored.Where(key => !BucketSettings.Uses(config, key)))
            Console.WriteLine($"# {ForeignKeys.Describe(key)} is ignored");
        if (fault is null)
            return 0;
        Console.Error.WriteLine(fault);
        return 1;
    }

    private static NodeConfig? Load(CommandLine commandLine, DevLayout? dev, out string? fault) =>
        ConfigSources.Load(
            commandLine.ConfigFile,
            Environment.GetEnvironmentVariables(),
            [.. dev?.SettingsOf(1) ?? [], .. commandLine.Assignments],
            out fault
        );
}
