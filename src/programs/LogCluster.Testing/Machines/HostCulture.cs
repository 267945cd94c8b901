using System.Globalization;

namespace LogCluster.Testing.Machines;

/// <summary>
/// Switches test cluster work to the invariant culture, which the node requires. The test host's culture may have another minus sign,
/// decimal separator or calendar.
/// </summary>
internal static class HostCulture
{
    /// <summary>
    /// Sets the invariant culture for the current work item and all work that it starts. Call it only on the thread pool.
    /// </summary>
    public static void Leave() => CultureInfo.CurrentCulture = CultureInfo.InvariantCulture;
}
