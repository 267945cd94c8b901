using LogCluster.Node.Settings;

namespace LogCluster.Server;

/// <summary>Runs a command that requires no running node. Prints its output and returns 0, or prints an error and returns 1.</summary>
internal static class OfflineCommand
{
    public static int Run(Func<string> command)
    {
        try
        {
            Console.WriteLine(command());
            return 0;
        }
        catch (Exception e) when (e is IOException or InvalidDataException or BrokerConfigurationException)
        {
            Console.Error.WriteLine(e.Message);
            return 1;
        }
    }
}
