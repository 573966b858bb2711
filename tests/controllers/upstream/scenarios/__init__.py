"""One module for each controller or group of controllers; every module here is loaded, and has ``../golden/NAME.txt``."""
